/** An application that performs the calls of its parent. Argument: the options of `open`, as JSON. */
import { open } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import { performCall } from './key-calls.js';
import type { Reply, Request } from './key-process.js';

const { keys, node } = await open(JSON.parse(process.argv[2] ?? '{}'));

async function answer({ id, call }: Request): Promise<Reply> {
  try {
    if (call !== 'owner') return { id, result: await performCall(keys, call) };
    return { id, result: (await node?.status())?.processId };
  } catch (error) {
    const { code, message, outcome } = asLogLogError(error);
    return { id, error: { code, message, outcome } };
  }
}

process.on(
  'message',
  (request: Request) => void answer(request).then((reply) => process.send?.(reply)),
);
process.on('disconnect', () => process.exit());
process.send?.('open');

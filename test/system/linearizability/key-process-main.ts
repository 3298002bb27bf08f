/** An application that performs the calls of its parent. Argument: the options of `open`, as JSON. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { open } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import { isImmediate } from '../../support/immediate.js';
import { performCall } from './key-calls.js';
import type { Reply, Request } from './key-process.js';

const threads: Worker[] = [];
process.on('worker', (thread) => threads.push(thread));
const { keys, node } = await open(JSON.parse(process.argv[2] ?? '{}'));

/** Caches the key, ends the node's thread, and receives no event until the file exists. */
async function strand(key: string, file: string): Promise<void> {
  for (let read; !(await isImmediate((read = keys.get(key))));) await read;
  // In a turn that has lasted too long, no read is cached.
  await sleep(5);
  for (const thread of threads) void thread.terminate();
  const never = new Int32Array(new SharedArrayBuffer(4));
  while (!existsSync(file)) Atomics.wait(never, 0, 0, 5);
}

async function answer({ id, call, strandedUntil }: Request): Promise<Reply> {
  try {
    if (call === 'owner') return { id, result: (await node?.status())?.processId };
    if (strandedUntil !== undefined) await strand(call.key, strandedUntil);
    const result = performCall(keys, call);
    return { id, isCached: await isImmediate(result), result: await result };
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

/**
 * Saves the entries that a release before 0.13.0 has mixed with the records of machines. The hash chain covers those records, so
 * they can be removed only by a trim, together with the entries.
 */
import type { Client } from '../../../client/client.js';
import { quotedCommand } from '../../../common/shell-commands.js';
import { LogLogError } from '../../../proto/errors.js';
import { entryLengthBytes } from '../../../proto/limits.js';

/** A longer entry is appended alone. */
const appendBytesMax = 2 ** 20;

export async function hasEntries(
  log: Client,
  before: number,
  signal: AbortSignal,
): Promise<boolean> {
  for await (const _ of log.read({ to: before, limit: 1, signal })) return true;
  return false;
}

/** Resolves when the log `name` begins with the source's entries before the offset. It resumes an interrupted copy. */
export async function copyEntries(
  source: Client,
  name: string,
  before: number,
  signal: AbortSignal,
): Promise<void> {
  if (!(await hasEntries(source, before, signal))) return;
  await source.logs.create(name, { signal });
  const target = source.log(name);
  let { end } = await target.end({ signal });
  const copied = target.read({ to: end, signal })[Symbol.asyncIterator]();
  let [batch, bytes]: [Buffer[], number] = [[], 0];
  const flush = async (): Promise<void> => {
    if (batch.length > 0) ({ end } = await target.append(batch, { expect: end, signal }));
    [batch, bytes] = [[], 0];
  };
  try {
    for await (const { data } of source.read({ to: before, verify: true, signal })) {
      const earlier = await copied.next();
      if (!earlier.done) {
        if (!earlier.value.data.equals(data)) throw otherEntries(name);
        continue;
      }
      if (bytes + data.length > appendBytesMax) await flush();
      batch.push(Buffer.from(data));
      bytes += entryLengthBytes + data.length;
    }
    await flush();
  } finally {
    await copied.return?.();
  }
}

function otherEntries(name: string): LogLogError {
  return new LogLogError(
    'CONDITION_FAILED',
    `its entries cannot move to log ${name}, which has others; save those elsewhere, and run ${quotedCommand('logs delete', [name])}`,
  );
}

/** Where `loglog tail` begins, found with a few reads however long the log is. */
import type { Entry } from '../../proto/entries.js';
import type { Client } from '../client.js';
import type { ReadOptions } from './reader.js';

type ReadSource = Pick<ReadOptions, 'node' | 'signal'>;
type Start = number | 'start';

/** The size of the first range that is searched. It is quadrupled until it has enough entries. */
const searchedBytesFirst = 2 ** 16;

/** The offset of the first of the last `count` entries that are counted. */
export async function findLast(
  client: Client,
  count: number,
  place: ReadSource,
  isCounted: (entry: Entry) => boolean = () => true,
): Promise<Start> {
  const first = await firstEntry(client, { from: 'start', ...place });
  if (first === undefined) return 'start';
  const { dataEnd } = await client.end({ linearizable: false });
  for (let bytes = searchedBytesFirst; ; bytes *= 4) {
    const from = Math.max(first.offset, dataEnd - bytes);
    const offsets: number[] = [];
    for await (const entry of client.read({ from, ...place })) {
      if (isCounted(entry)) offsets.push(entry.offset);
    }
    const found = offsets.at(-count);
    if (found !== undefined || from === first.offset) return found ?? from;
  }
}

/** A range of this size is read instead of bisected. */
const readBytesMax = 2 ** 20;

/** The offset of the first entry from `time` on. Time never goes back in the log, so this is a binary search. */
export async function findTime(client: Client, time: Date, place: ReadSource): Promise<Start> {
  const first = await firstEntry(client, { from: 'start', ...place });
  if (first === undefined || first.time >= time) return 'start';
  let from = first.end;
  let { dataEnd: to } = await client.end({ linearizable: false });
  while (to - from > readBytesMax) {
    const middle = Math.floor((from + to) / 2);
    const entry = await firstEntry(client, { from: middle, to, ...place });
    if (entry !== undefined && entry.time < time) from = entry.end;
    else to = middle;
  }
  for await (const entry of client.read({ from, ...place })) {
    if (entry.time >= time) return entry.offset;
    from = entry.end;
  }
  return from;
}

async function firstEntry(client: Client, range: ReadOptions): Promise<Entry | undefined> {
  // A page has at least one batch.
  for await (const entry of client.read({ ...range, limit: 1, pageBytes: 1 })) return entry;
  return undefined;
}

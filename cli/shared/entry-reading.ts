/** What `loglog tail` and `loglog cat` share. */
import { Option } from 'commander';
import type { Client, Entry, ReadOptions } from '../../index.js';
import type { DecodedOperation } from '../../streams/entry-decoder.js';
import { decodeEntry, isRecord } from '../../streams/entry-decoder.js';
import { checkLog, reportOutages } from './outage-notices.js';

export interface RecordsOption {
  readonly records: 'raw' | 'decode' | 'hide';
}

export function recordsOption(): Option {
  return new Option('--records <mode>', 'how to print the records of streams and state machines')
    .choices(['raw', 'decode', 'hide'])
    .default('raw');
}

export function isShown({ data }: Entry, { records }: RecordsOption): boolean {
  return records !== 'hide' || !isRecord(data);
}

/** Undefined if the entry is to be printed as it is. */
export function operationsOf(
  { data }: Entry,
  { records }: RecordsOption,
): DecodedOperation[] | undefined {
  return records === 'decode' ? decodeEntry(data) : undefined;
}

/** Runs `work`, and reports outages meanwhile if the command follows the log. */
export async function withOutageNotices(
  client: Client,
  { follow, node }: Pick<ReadOptions, 'follow' | 'node'>,
  work: () => Promise<void>,
): Promise<void> {
  const ended = new AbortController();
  if (follow === true)
    void reportOutages('log', (limits) => checkLog(client, node, limits), ended.signal);
  await work().finally(() => ended.abort());
}

/** The application's own entries in a log that also has the records of machines. Readers of earlier releases return those too. */
import type { Client, ReadOptions } from '../../index.js';
import { fingerprint } from '../server/archive/archive-processes.js';
import { patient } from './shop.js';

const prefix = 'entry ';

/** Appends an entry, adds its fingerprint to `entries`, and returns its offset. */
export async function appendEntry(log: Client, entries: string[]): Promise<number> {
  const data = Buffer.alloc(2000, `${prefix}${entries.length} `);
  const { offset } = await log.append(data, patient);
  entries.push(fingerprint(offset, data));
  return offset;
}

/** Returns the fingerprints of the entries that `appendEntry` has written. */
export async function ownEntriesOf(log: Client, options: ReadOptions = {}): Promise<string[]> {
  const entries: string[] = [];
  await log.end(patient);
  for await (const { offset, data } of log.read({ ...options, verify: true }))
    if (data.toString('latin1', 0, prefix.length) === prefix)
      entries.push(fingerprint(offset, data));
  return entries;
}

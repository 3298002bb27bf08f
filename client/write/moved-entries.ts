/** Finds a named producer's last entry after `loglog reclaim --erase --move-entries` has moved it to another log. */
import { BatchReader } from '../../proto/batch-reader.js';
import type { Batch } from '../../proto/batch.js';
import type { StoredEntry } from '../../proto/entries.js';
import { entriesOf } from '../../proto/entries.js';
import { asLogLogError } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { suffixedLogName } from '../../proto/machine-log.js';
import type { Page } from '../../proto/service.js';
import type { Logs } from '../logs.js';
import type { PageOptions } from '../read/pages.js';

const pageBytes = 2 ** 20;

/** The calls of a client that the search needs. */
export interface MovedLog {
  readonly logs: Pick<Logs, 'list'>;
  log(name: string): MovedLog;
  end(options: { signal: AbortSignal }): Promise<{ end: number; dataEnd: number }>;
  readPage(options: PageOptions): Promise<Page>;
}

/** The names that a move from this log tries, from `number` 1 on. `source` is undefined for the default log. */
export function destinationName(source: string | undefined, number: number): string {
  const suffix = number === 1 ? 'before-upgrade' : `before-upgrade-${number}`;
  return source === undefined ? suffix : suffixedLogName(source, `.${suffix}`);
}

/** A move ends with one such fencing token for each producer. `offset` is that of the batch that ends with its last entry. */
export function lastEntryToken(sourceEnd: number, offset: number | '' = ''): string {
  return `last ${sourceEnd} ${offset}`;
}

/** Returns the entry that ended at `end`, whose read has failed with `error`. Throws that error unless the entry was moved. */
export type MovedLookup = (
  error: unknown,
  end: number,
  signal: AbortSignal,
) => Promise<StoredEntry>;

export function movedLookup(client: MovedLog, source: string | undefined): MovedLookup {
  return async (error, end, signal) => {
    if (asLogLogError(error).code !== 'OFFSET_TRIMMED') throw error;
    const entry = await findMovedEntry(client, source, end, signal).catch((failure: unknown) => {
      // A client without access to other logs, or the new log was trimmed too.
      const { code } = asLogLogError(failure);
      throw code === 'PERMISSION_DENIED' || code === 'OFFSET_TRIMMED' ? error : failure;
    });
    if (entry === undefined) throw error;
    return entry;
  };
}

/** Returns the entry that ended at `end` in the source, with those offsets and the time of the move. */
async function findMovedEntry(
  client: MovedLog,
  source: string | undefined,
  end: number,
  signal: AbortSignal,
): Promise<StoredEntry | undefined> {
  const { logs } = await client.logs.list({ signal });
  const prefix = lastEntryToken(end);
  for (let number = 1; number <= logs.length; number += 1) {
    const name = destinationName(source, number);
    if (!logs.some((log) => log.name === name)) continue;
    const log = client.log(name);
    for await (const batch of batchesIn(log, (await log.end({ signal })).dataEnd, signal)) {
      if (batch.header.kind !== 'fence' || !textOf(batch).startsWith(prefix)) continue;
      const offset = Number(textOf(batch).slice(prefix.length));
      for await (const copy of batchesIn(log, offset, signal)) {
        const last = [...entriesOf(copy)].at(-1);
        if (last === undefined) break;
        const { data, time } = last;
        return { offset: end - entryLengthBytes - data.length, end, time, data };
      }
    }
  }
  return undefined;
}

export async function* batchesIn(
  log: MovedLog,
  from: number,
  signal: AbortSignal,
): AsyncGenerator<Batch, void> {
  const { end } = await log.end({ signal });
  for (let offset = from; offset < end;) {
    const page = await log.readPage({ offset, limit: pageBytes, waitMs: 1000, signal });
    for (const reader = new BatchReader(page.batches); !reader.isAtEnd; reader.advance())
      yield reader.batch();
    offset = page.next;
  }
}

/** The token of a `fence` batch. */
export function textOf(batch: Batch): string {
  return entriesOf(batch).next().value?.data.toString() ?? '';
}

/** Reads one screen of a log at a time, at a cost that does not depend on the length or speed of the log. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LogContent } from '../../client/checks/log-content.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { verifyPage } from '../../client/read/pages.js';
import type { ReadOptions } from '../../client/read/read-options.js';
import { Semaphore } from '../../common/semaphore.js';
import { entryLengthBytes } from '../../proto/limits.js';
import type { Entry } from '../../proto/entries.js';
import { entriesOf } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import { isOldRecord } from '../../proto/machine-entries.js';
import type { Page } from '../../proto/service.js';
import { isRecord } from '../../streams/entry-decoder.js';
import type {
  CursorRow,
  EntryDetails,
  EntryMatch,
  EntryRange,
  EntryRow,
  Position,
  ResultOf,
} from './console-messages.js';
import { rowsMax, searchBytesMax } from './console-messages.js';
import type { ShownEntry } from './entry-views.js';
import { detailsOf, matchIn, rowOf } from './entry-views.js';
import { TextFinder } from './text-finder.js';

const pageBytes = 128 * 1024;
const timeoutMs = 15_000;
const tailIntervalMs = 200;

/** A search reports its progress after this much. */
const searchStepBytes = 2 ** 20;

/** Read for one range, which then has fewer entries. A live tail reads at most this much per second. */
const scannedBytesMax = 32 * 2 ** 20;

/** Shared by all pages of the process: each read may return a batch of 16 MiB. */
const readsMax = 4;
const waitingReadsMax = 256;
const reads = new Semaphore(
  readsMax,
  waitingReadsMax,
  () =>
    new LogLogError(
      'RESOURCE_EXHAUSTED',
      `${waitingReadsMax} console reads are waiting; retry later`,
    ),
);

export class LogBrowser {
  readonly #client: Client;
  readonly #call: { readonly signal: AbortSignal; readonly timeoutMs: number };
  readonly #content: LogContent;

  /** `name` is that of the client's log; undefined for the default log. */
  constructor(client: Client, signal: AbortSignal, name?: string) {
    this.#content = new LogContent(client, name);
    this.#client = client;
    this.#call = { signal, timeoutMs };
  }

  async cursors(): Promise<readonly CursorRow[]> {
    const [cursors, consumers] = await Promise.all([
      this.#client.cursors(this.#call),
      this.#client[internal].consumers(this.#call),
    ]);
    const byName = new Map(consumers.map((each) => [each.name, each]));
    return cursors.map((cursor) => {
      const { firstOffset, failure, hasCheckpoint } = byName.get(cursor.name) ?? {};
      return {
        ...cursor,
        hasMissed: firstOffset !== undefined,
        ...(firstOffset !== undefined && { firstOffset }),
        ...(failure && { failure }),
        ...(hasCheckpoint && { hasCheckpoint }),
      };
    });
  }

  async entry(offset: number, at: number): Promise<EntryDetails> {
    const { entries } = await this.#read(offset, 1);
    const found = entries.find((entry) => entry.offset === offset);
    if (found === undefined)
      throw new LogLogError('OFFSET_INVALID', `no entry starts at offset ${offset}`);
    return detailsOf(found, at);
  }

  /** Scans forwards to where the log ended when the search began. Reads only when the next result is requested. */
  async *search(
    text: string,
    from: number,
    bytesMax = searchBytesMax,
  ): AsyncGenerator<ResultOf<'search'>, void> {
    const finder = new TextFinder(text);
    const range = { from, to: Infinity };
    let room = rowsMax;
    let totalBytes = 0;
    for (let isFirst = true; ; isFirst = false) {
      const step = await this.#searchStep(finder, range, room);
      room -= step.matches.length;
      totalBytes += step.scannedBytes;
      const state = step.state === 'running' && totalBytes >= bytesMax ? 'limit' : step.state;
      yield { ...step, isFirst, next: range.from, state };
      if (state !== 'running') return;
    }
  }

  /** Advances `range` past what it has searched. */
  async #searchStep(
    finder: TextFinder,
    range: { from: number; to: number },
    matchesMax: number,
  ): Promise<Omit<ResultOf<'search'>, 'isFirst' | 'next'>> {
    const matches: EntryMatch[] = [];
    let scannedBytes = 0;
    while (range.from < range.to && scannedBytes < searchStepBytes) {
      const page = await this.#read(range.from, pageBytes).catch(firstOffsetIn);
      if (typeof page === 'number') {
        range.from = page;
        continue;
      }
      if (range.to === Infinity) range.to = page.commitOffset;
      for (const entry of page.entries.filter(({ offset }) => offset >= range.from)) {
        const match = matchIn(entry, finder);
        if (match === undefined) continue;
        if (matches.length === matchesMax) {
          scannedBytes += entry.offset - range.from;
          range.from = entry.offset;
          return { matches, scannedBytes, state: 'full' };
        }
        matches.push(match);
      }
      // This node lags behind the one that served the first page.
      if (page.next <= range.from && range.from < range.to)
        await sleep(tailIntervalMs, undefined, this.#call);
      scannedBytes += Math.max(0, page.next - range.from);
      range.from = Math.max(range.from, page.next);
    }
    return { matches, scannedBytes, state: range.from < range.to ? 'running' : 'complete' };
  }

  async *ranges({ from, before, timeMs }: Position): AsyncGenerator<EntryRange> {
    if (from !== undefined) yield* this.#stay(() => this.#openAt(from));
    else if (before !== undefined) yield* this.#stay(() => this.#before(before, 0));
    else if (timeMs !== undefined)
      yield* this.#stay(async () => this.#after(await this.#offsetAt(timeMs)));
    else yield* this.#follow();
  }

  /** Reports a range at the end of the log again when entries follow it. An empty one is read again, because it may now have them. */
  async *#stay(read: () => Promise<EntryRange>): AsyncGenerator<EntryRange> {
    for (;;) {
      const range = await read();
      if (range.to < (await this.#end()).dataEnd) return yield { ...range, isLast: false };
      yield { ...range, isLast: true };
      do await sleep(tailIntervalMs, undefined, this.#call);
      while ((await this.#end()).dataEnd <= range.to);
      if (range.entries.length > 0) return yield { ...range, isLast: false };
    }
  }

  #end(): ReturnType<Client['end']> {
    return this.#client.end({ ...this.#call, linearizable: false });
  }

  /** Returns 0 if no entry is older than the time, so that the page offers no earlier one. */
  async #offsetAt(timeMs: number): Promise<number> {
    const first = await this.#firstEntry({});
    if (first === undefined || first.time.getTime() >= timeMs) return 0;
    const { dataEnd } = await this.#end();
    return (await this.#firstEntry({ since: timeMs }))?.offset ?? dataEnd;
  }

  async #firstEntry(start: Pick<ReadOptions, 'since'>): Promise<Entry | undefined> {
    const { signal } = this.#call;
    for await (const entry of this.#client.read({ ...start, limit: 1, signal })) return entry;
    return undefined;
  }

  /** Entries that would scroll out of the page before it is drawn are not read, so the tail never falls behind. */
  async *#follow(): AsyncGenerator<EntryRange> {
    let shown: { readonly to: number; readonly lineage: number | undefined } | undefined;
    for (;;) {
      const { dataEnd, lineage } = await this.#end();
      if (lineage !== shown?.lineage) shown = undefined;
      let pauseMs = tailIntervalMs;
      if (shown === undefined || dataEnd > shown.to) {
        const range = await this.#before(dataEnd, shown?.to ?? 0);
        yield { ...range, isLast: true, continues: range.from === shown?.to };
        shown = { to: dataEnd, lineage };
        pauseMs = Math.max(pauseMs, (1000 * (range.to - range.from)) / scannedBytesMax);
      }
      await sleep(pauseMs, undefined, this.#call);
    }
  }

  /** Like `#after`, and explains a range that does not begin with an entry at `offset`. Offset 0 means the start of the log. */
  async #openAt(offset: number): Promise<EntryRange> {
    const range = await this.#after(offset);
    if (offset === 0 || range.entries[0]?.offset === offset) return range;
    if (range.from > offset) return { ...range, missed: { offset, isRemoved: true } };
    const { entries } = await this.#read(offset, 1);
    const inside = entries.find(
      (entry) =>
        entry.offset < offset && offset < entry.offset + entryLengthBytes + entry.data.length,
    )?.offset;
    if (inside === undefined && range.entries.length === 0) return range;
    return { ...range, missed: { offset, inside, isRemoved: false } };
  }

  /** The first entries from `from` on, or from the start of a log that was trimmed past it. */
  async #after(from: number, isFirst = from === 0): Promise<EntryRange> {
    const rows: EntryRow[] = [];
    let to = from;
    let isLast = false;
    try {
      while (!isLast && rows.length <= rowsMax && to - from < scannedBytesMax) {
        const page = await this.#read(to, pageBytes);
        const wanted = page.entries.filter(({ offset }) => offset >= from);
        rows.push(...wanted.slice(0, rowsMax + 1).map(rowOf));
        to = Math.max(to, page.next);
        isLast = to >= page.commitOffset;
      }
    } catch (error) {
      return this.#after(firstOffsetIn(error), true);
    }
    const range = { from, to, isFirst, isLast, entries: rows.slice(0, rowsMax) };
    const next = rows[rowsMax];
    return next === undefined ? range : { ...range, to: next.offset, isLast: false };
  }

  /** The last entries from `floor` up to `to`. Batches can only be read forwards, so this steps back page by page. */
  async #before(to: number, floor: number, startsLog = floor === 0): Promise<EntryRange> {
    const rows: EntryRow[] = [];
    let from = to;
    try {
      while (from > floor && rows.length <= rowsMax && to - from < scannedBytesMax) {
        const step = await this.#stepBack(from, floor);
        rows.unshift(...step.rows);
        ({ from } = step);
      }
    } catch (error) {
      return this.#before(to, firstOffsetIn(error), true);
    }
    const entries = rows.slice(-rowsMax);
    if (rows.length > rowsMax) from = entries[0]?.offset ?? from;
    return { from, to, entries, isFirst: startsLog && from <= floor, isLast: false };
  }

  /** Covers about one page before `to`, from the start of a batch. */
  async #stepBack(to: number, floor: number): Promise<{ from: number; rows: EntryRow[] }> {
    const rows: EntryRow[] = [];
    let from = Math.max(floor, to - pageBytes);
    for (let next = from; next < to;) {
      const page = await this.#read(next, to - next);
      if (page.next <= next) {
        // Either this node lags behind the one that reported the end, or the log ends here.
        if ((await this.#client.end(this.#call)).end <= next) break;
        await sleep(tailIntervalMs, undefined, this.#call);
        continue;
      }
      const wanted = page.entries.filter(({ offset }) => offset >= floor && offset < to);
      rows.push(...wanted.slice(-rowsMax - 1).map(rowOf));
      from = Math.max(floor, Math.min(from, page.offset));
      ({ next } = page);
    }
    return { from, rows };
  }

  #read(offset: number, limit: number): Promise<Page & { entries: ShownEntry[] }> {
    return reads.run(async () => {
      const page = await this.#client.readPage({ ...this.#call, offset, limit });
      const batches = verifyPage(page, offset).filter(({ header }) => header.kind === 'data');
      const entries = batches
        .flatMap((batch) => [...entriesOf(batch)])
        .filter((entry) => !isOldRecord(entry, page.recordsEnd));
      const decodes =
        entries.some(({ data }) => isRecord(data)) &&
        (await this.#content.holdsMachines(this.#call));
      return {
        ...page,
        entries: entries.map(({ offset, time, data }) => ({ offset, time, data, decodes })),
      };
    });
  }
}

/** Where the log starts according to OFFSET_TRIMMED. Rethrows any other error. */
function firstOffsetIn(error: unknown): number {
  if (
    error instanceof LogLogError &&
    error.code === 'OFFSET_TRIMMED' &&
    error.firstOffset !== undefined
  ) {
    return error.firstOffset;
  }
  throw error;
}

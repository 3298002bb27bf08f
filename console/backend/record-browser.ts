/** Reads queues, keys and locks. Results name their fields one by one, so that no value reaches a page by accident. */
import { kindOf } from '../../common/data-kind.js';
import { shown } from '../../common/option-types.js';
import { queueName } from '../../common/wording.js';
import { LogLogError } from '../../proto/errors.js';
import type { QueueSummary } from '../../proto/job-summary.js';
import type { Inspector, JobRow, KeyRow, Listing } from '../../records/inspector.js';
import { jobStates } from '../../records/inspector.js';
import type {
  InputOf,
  JobLine,
  KeyView,
  ListPage,
  ListPosition,
  ResultOf,
  StoredValue,
} from './console-messages.js';
import { rowsMax } from './console-messages.js';
import { sliceOf } from './data-slices.js';

/** Reads of the store for one page. Large values, expired keys and the locks of other prefixes make a read return few items. */
const readsMax = 5;

/** The two ranges of a search for queues. */
const [shortNames, fullNames] = ['s', 'f'];

/** The part of a row of a job's log that is displayed. */
export const logRowLengthMax = 2000;

export class RecordBrowser {
  readonly #inspector: Inspector;

  constructor(inspector: Inspector) {
    this.#inspector = inspector;
  }

  async queues({ prefix, after }: ListPosition): Promise<ResultOf<'queues'>> {
    const read = (from: string | undefined): Promise<Listing<QueueSummary>> =>
      prefix === '' ? this.#inspector.listQueues('', from) : this.#queuesShownWith(prefix, from);
    return pageOf(await gather(after, read));
  }

  /**
   * Pages hide BullMQ's default prefix, so the matches lie in two ranges of the store: first the names that are shown without
   * it, then those that are shown in full. The first character of a position names its range.
   */
  async #queuesShownWith(
    prefix: string,
    position: string = shortNames,
  ): Promise<Listing<QueueSummary>> {
    const isShort = position.startsWith(shortNames);
    const stored = isShort ? `bull:${prefix}` : prefix;
    const { items, after } = await this.#inspector.listQueues(
      stored,
      position.slice(1) || undefined,
    );
    const nextRange = isShort ? fullNames : undefined;
    return {
      items: items.filter(({ name }) => (queueName(name) !== name) === isShort),
      after: after === undefined ? nextRange : position.charAt(0) + after,
    };
  }

  async jobs({ queue: name, state: wanted, after }: InputOf<'jobs'>): Promise<ResultOf<'jobs'>> {
    const state = oneOf('state', wanted, jobStates);
    const queue = await this.#inspector.queue(name);
    if (queue === undefined) return { state, items: [] };
    const { items, next } = pageOf(
      await gather(after, (from) => this.#inspector.listJobs(name, state, from)),
    );
    return { queue, state, next, items: items.map(jobLine) };
  }

  async job({ queue, id }: InputOf<'job'>): Promise<ResultOf<'job'>> {
    const job = await this.#inspector.job(queue, id);
    if (job === undefined) return null;
    const {
      attemptsMax,
      processedBy,
      parent,
      children,
      options,
      progress,
      stacktrace,
      logCount,
      returnValue,
    } = job;
    return {
      ...jobLine(job),
      attemptsMax,
      processedBy,
      parent,
      children,
      options,
      progress,
      stacktrace,
      logCount,
      dataBytes: Buffer.byteLength(job.data),
      returnValueBytes: returnValue === undefined ? undefined : Buffer.byteLength(returnValue),
      logs: job.logs.map((row) =>
        row.length > logRowLengthMax
          ? `${row.slice(0, logRowLengthMax).replace(/[\ud800-\udbff]$/, '')}…`
          : row,
      ),
    };
  }

  async jobValue({ queue, id, field, at }: InputOf<'jobValue'>): Promise<StoredValue | null> {
    const name = oneOf('field', field, ['data', 'returnValue'] as const);
    const json = (await this.#inspector.job(queue, id))?.[name];
    return json === undefined ? null : valueOf({ json }, at);
  }

  async keys({ prefix, after }: ListPosition): Promise<ResultOf<'keys'>> {
    const found = await gather(after, (from) => this.#inspector.listKeys(prefix, from));
    const items = found.items.slice(0, rowsMax).map(keyView);
    return pageOf({ items, after: found.items.length > rowsMax ? items.at(-1)?.key : found.after });
  }

  async key({ key }: InputOf<'key'>): Promise<KeyView | null> {
    const row = await this.#inspector.key(key);
    return row === undefined ? null : keyView(row);
  }

  async keyValue({ key, at }: InputOf<'keyValue'>): Promise<StoredValue | null> {
    const row = await this.#inspector.key(key);
    return row === undefined ? null : valueOf(row, at);
  }

  async locks({ prefix, after }: ListPosition): Promise<ResultOf<'locks'>> {
    return pageOf(await gather(after, (from) => this.#inspector.listLocks(prefix, from)));
  }
}

/** Reads on from the `next` of an earlier page until half a page is full. */
async function gather<Item>(
  next: string | undefined,
  read: (after: string | undefined) => Promise<Listing<Item>>,
): Promise<Listing<Item>> {
  const items: Item[] = [];
  let after = next === undefined ? undefined : Buffer.from(next, 'base64url').toString('utf16le');
  for (let reads = 0; reads < readsMax && items.length < rowsMax / 2; reads += 1) {
    const listing = await read(after);
    items.push(...listing.items);
    ({ after } = listing);
    if (after === undefined) break;
  }
  return { items, after };
}

/** A position in the store need not be well-formed text, which a URL would alter. */
function pageOf<Item>({ items, after }: Listing<Item>): ListPage<Item> {
  return { items, next: after && Buffer.from(after, 'utf16le').toString('base64url') };
}

function jobLine(job: JobRow): JobLine {
  const { id, name, state, attemptsMade, timestamp, dueOn, processedOn, finishedOn, failedReason } =
    job;
  return { id, name, state, attemptsMade, timestamp, dueOn, processedOn, finishedOn, failedReason };
}

function keyView({ key, json, bytes, version, ttlMs }: KeyRow): KeyView {
  return { key, type: json === undefined ? 'bytes' : 'JSON', bytes, version, ttlMs };
}

function valueOf({ json, base64 = '' }: Pick<KeyRow, 'json' | 'base64'>, at: number): StoredValue {
  const data = json === undefined ? Buffer.from(base64, 'base64') : Buffer.from(json);
  const kind = json === undefined ? kindOf(data) : 'json';
  // The value may have become shorter since the page chose the position.
  return { kind, ...sliceOf(data, at < data.length ? at : 0) };
}

function oneOf<Choice extends string>(
  name: string,
  given: string,
  choices: readonly Choice[],
): Choice {
  const choice = choices.find((each) => each === given);
  if (choice !== undefined) return choice;
  throw new LogLogError(
    'INVALID_ARGUMENT',
    `${name} must be one of ${choices.join(', ')}, not ${shown(given)}`,
  );
}

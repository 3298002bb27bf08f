/** The work that `loglog bench` measures, done through a client: append, bulk, read and tail. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LogLogError } from '../../../proto/errors.js';
import type { Client, Entry, Position, Ticket } from '../../../index.js';
import { orDeadline } from '../../shared/command-options.js';
import { Ledger, Payload } from './ledger.js';
import type { LatencyMs, Measured, Span } from './measurement.js';
import { Latencies, Tally } from './measurement.js';

export interface AppendBench extends Span {
  readonly entryBytes: number;
  readonly inFlight: number;
  readonly onStart?: (tally: Tally) => void;
}

export interface Appended extends Measured {
  /** From the call to the acknowledgement. */
  readonly latencyMs: LatencyMs | null;
  readonly ledger: Ledger;
}

/** Keeps `inFlight` appends in flight, each waiting for its own acknowledgement. */
export async function appendFor(client: Client, options: AppendBench): Promise<Appended> {
  const { entryBytes, inFlight, onStart } = options;
  const ledger = new Ledger(new Payload(entryBytes), 1);
  const latencies = new Latencies();
  const tally = new Tally(options);
  onStart?.(tally);
  // Each has its own buffer: the client may read it until the entry is acknowledged.
  const appendInTurn = async () => {
    const entry = ledger.payload.entry();
    let calledMs = performance.now();
    while (calledMs < tally.endMs) {
      const sequence = ledger.next(entry);
      const position = await client.append(entry);
      const nowMs = performance.now();
      ledger.acknowledged(sequence, position);
      if (tally.add(nowMs, 1, entryBytes)) latencies.record(nowMs - calledMs);
      calledMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, appendInTurn));
  const measured = tally.measured(performance.now());
  return { ...measured, latencyMs: latencies.summary, ledger };
}

/**
 * One entry in about this many bytes, and at least one in `sampledEveryMax`, is timed and has its
 * offset checked. For small entries the promise of every one would cost more than its append.
 */
const sampledEveryBytes = 4096;
const sampledEveryMax = 64;

export interface BulkBench extends Span {
  readonly entryBytes: number;
  readonly onStart?: (tally: Tally) => void;
}

/** Writes entries as fast as a writer takes them. Latencies are those of a sample. */
export async function bulkFor(client: Client, options: BulkBench): Promise<Appended> {
  const { entryBytes, onStart } = options;
  const latencies = new Latencies();
  const tally = new Tally(options);
  onStart?.(tally);
  let acknowledged = 0;
  const ledger = await write(client, entryBytes, {
    isWanted: (nowMs) => nowMs < tally.endMs,
    onAcknowledged: (sequence, calledMs) => {
      const nowMs = performance.now();
      // A writer keeps the order, so all entries before this one are acknowledged too.
      const entries = sequence + 1 - acknowledged;
      if (tally.add(nowMs, entries, entries * entryBytes)) latencies.record(nowMs - calledMs);
      acknowledged = sequence + 1;
    },
  });
  const measured = tally.measured(performance.now());
  return { ...measured, latencyMs: latencies.summary, ledger };
}

export interface Filling {
  readonly entryBytes: number;
  /** Rounded up to whole entries. */
  readonly totalBytes: number;
  readonly onProgress?: (bytes: number) => void;
}

export async function fill(client: Client, options: Filling): Promise<Ledger> {
  const { entryBytes, totalBytes, onProgress } = options;
  return write(client, entryBytes, {
    isWanted: (_nowMs, appended) => appended * entryBytes < totalBytes,
    onAcknowledged: (sequence) => onProgress?.(sequence * entryBytes),
  });
}

interface Writing {
  isWanted(nowMs: number, appended: number): boolean;
  /** For the entries in the sample, in order. */
  onAcknowledged(sequence: number, calledMs: number): void;
}

async function write(client: Client, entryBytes: number, writing: Writing): Promise<Ledger> {
  const ledger = new Ledger(new Payload(entryBytes), sampledEvery(entryBytes));
  const entry = ledger.payload.entry();
  const writer = client.writer();
  // By then everything is flushed, or write() and flush() have reported the failure.
  const end = () => writer.close({ timeoutMs: 1 }).catch(() => {});
  const watchdog = new Watchdog(() => void end());
  const sample = (ticket: Ticket, sequence: number, calledMs: number) => {
    const onDurable = (position: Position) => {
      watchdog.renew();
      ledger.acknowledged(sequence, position);
      writing.onAcknowledged(sequence, calledMs);
    };
    // flush() reports failures.
    ticket.durable.then(onDurable, () => {});
  };
  try {
    let last: Ticket | undefined;
    let nowMs = performance.now();
    while (writing.isWanted(nowMs, ledger.appended)) {
      const sequence = ledger.next(entry);
      const isSampled = ledger.isSampled(sequence);
      // For every entry, reading the clock would take a sixth of the time.
      if (isSampled) nowMs = performance.now();
      last = await writer.write(entry);
      if (isSampled) sample(last, sequence, nowMs);
    }
    await writer.flush();
    if (last !== undefined) ledger.reaches(await last.durable);
    return ledger;
  } catch (error) {
    throw watchdog.isExpired ? watchdog.error(error) : error;
  } finally {
    watchdog.end();
    await end();
  }
}

/** A power of two. */
function sampledEvery(entryBytes: number): number {
  const entries = Math.floor(Math.log2(Math.max(1, sampledEveryBytes / entryBytes)));
  return Math.min(2 ** entries, sampledEveryMax);
}

/** Entries between two readings of the clock. */
const entriesAtOnce = 256;

export interface ReadBench {
  /** Repeats for this long. Without it, the log is read once. */
  readonly seconds?: number;
  readonly warmUpSeconds: number;
  readonly onStart?: (tally: Tally) => void;
}

export interface Read extends Measured {
  /** How often the end of the log was reached. */
  readonly passes: number;
  /** Null if no pass reached the end. */
  readonly entriesInLog: number | null;
}

/** Reads the log from its start and decodes every entry. */
export async function readAllOf(client: Client, options: ReadBench): Promise<Read> {
  const { seconds = Infinity, warmUpSeconds, onStart } = options;
  await passes(client, new Tally({ seconds: warmUpSeconds, warmUpSeconds: 0 }));
  const tally = new Tally({ seconds, warmUpSeconds: 0 });
  onStart?.(tally);
  const read = await passes(client, tally);
  return { ...tally.measured(performance.now()), ...read };
}

/** Repeats until the time is over. Reads once if there is no time limit or the log is empty. */
async function passes(
  client: Client,
  tally: Tally,
): Promise<Pick<Read, 'passes' | 'entriesInLog'>> {
  let count = 0;
  let entriesInLog: number | null = null;
  for (;;) {
    const before = tally.entries;
    if ((await pass(client, tally)) === 'interrupted') return { passes: count, entriesInLog };
    count += 1;
    entriesInLog ??= tally.entries - before;
    if (tally.endMs === Infinity || entriesInLog === 0) return { passes: count, entriesInLog };
  }
}

async function pass(client: Client, tally: Tally): Promise<'complete' | 'interrupted'> {
  let entries = 0;
  let bytes = 0;
  for await (const { data } of client.read({ from: 'start' })) {
    entries += 1;
    bytes += data.length;
    if (entries < entriesAtOnce) continue;
    if (!tally.add(performance.now(), entries, bytes)) return 'interrupted';
    entries = 0;
    bytes = 0;
  }
  return tally.add(performance.now(), entries, bytes) ? 'complete' : 'interrupted';
}

const seenTimeoutMs = 30_000;

export interface TailBench extends Span {
  readonly entryBytes: number;
  /** At most this many appends per second. Each waits until the previous entry has arrived. */
  readonly rate?: number;
  readonly onStart?: (tally: Tally) => void;
}

export interface Tailed extends Measured {
  /** The node that was read from: a follower, if there is one. */
  readonly node: string;
  /** From the call of the append to the arrival. */
  readonly fromCallMs: LatencyMs | null;
  /** From the acknowledgement to the arrival; 0 for an entry that arrived first. */
  readonly fromAcknowledgementMs: LatencyMs | null;
  readonly ledger: Ledger;
}

/** Appends one entry at a time while reading them from another node. */
export async function tailFor(client: Client, options: TailBench): Promise<Tailed> {
  const { entryBytes, rate = Infinity, onStart } = options;
  const ledger = new Ledger(new Payload(entryBytes), 1);
  const entry = ledger.payload.entry();
  const fromCall = new Latencies();
  const fromAcknowledgement = new Latencies();
  const node = await nodeToReadFrom(client);
  const { end } = await client.end();
  const tail = client.read({ from: end, follow: true, node })[Symbol.asyncIterator]();
  const tally = new Tally(options);
  onStart?.(tally);
  try {
    let calledMs = performance.now();
    while (calledMs < tally.endMs) {
      const sequence = ledger.next(entry);
      const seen = seenAt(tail, ledger.payload, sequence);
      const acknowledged = client.append(entry).then((position) => {
        ledger.acknowledged(sequence, position);
        return performance.now();
      });
      const what = `reading an entry from ${node}`;
      const both = orDeadline(seenTimeoutMs, what, Promise.all([seen, acknowledged]));
      const [seenMs, acknowledgedMs] = await both;
      if (tally.add(seenMs, 1, entryBytes)) {
        fromCall.record(seenMs - calledMs);
        fromAcknowledgement.record(Math.max(0, seenMs - acknowledgedMs));
      }
      const restMs = calledMs + 1000 / rate - performance.now();
      // Timers ignore fractions of a millisecond.
      if (restMs > 0) await sleep(Math.ceil(restMs));
      calledMs = performance.now();
    }
  } finally {
    await tail.return?.();
  }
  return {
    ...tally.measured(performance.now()),
    node,
    fromCallMs: fromCall.summary,
    fromAcknowledgementMs: fromAcknowledgement.summary,
    ledger,
  };
}

/** Returns when the entry arrived. Skips entries of others. */
async function seenAt(
  tail: AsyncIterator<Entry>,
  payload: Payload,
  sequence: number,
): Promise<number> {
  for (;;) {
    const { done, value } = await tail.next();
    if (done === true) throw new LogLogError('CLOSED', `the stream ended before entry ${sequence}`);
    if (payload.counterOf(value.data) === sequence % payload.modulus) return performance.now();
  }
}

async function nodeToReadFrom(client: Client): Promise<string> {
  const { leader, nodes } = await client.status();
  const reachable = nodes.filter((node) => node.reachable);
  const node = reachable.find(({ id }) => id !== leader) ?? reachable[0];
  if (node === undefined)
    throw new LogLogError('UNAVAILABLE', 'no node is reachable; see loglog status');
  return node.id;
}

const silenceMsMax = 30_000;

/** Gives up on a writer, which waits forever, when nothing has been acknowledged for a while. */
export class Watchdog {
  readonly #timer: NodeJS.Timeout;
  #isExpired = false;

  constructor(giveUp: () => void) {
    this.#timer = setTimeout(() => {
      this.#isExpired = true;
      giveUp();
    }, silenceMsMax);
  }

  get isExpired(): boolean {
    return this.#isExpired;
  }

  renew(): void {
    this.#timer.refresh();
  }

  error(cause?: unknown): LogLogError {
    const message = `no entry was acknowledged for ${silenceMsMax} ms`;
    return new LogLogError('DEADLINE', message, { outcome: 'unknown', cause });
  }

  end(): void {
    clearTimeout(this.#timer);
  }
}

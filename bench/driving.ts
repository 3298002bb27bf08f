/** Drives a peer by a client of this process: the same loops for all that have one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Payload } from '../cli/commands/bench/ledger.js';
import { Latencies, Tally } from '../cli/commands/bench/measurement.js';
import type { Load, Measured } from './contender.js';
import type { ReadWorkload, TailWorkload, Workload } from './workloads.js';

const quietTimeoutMs = 30_000;

/** Not counted at the start of each turn, while the requests in flight build up. */
export const rampSeconds = 0.1;

const warmUpSecondsMin = 2;

/**
 * Half the measured time besides, at least: at a few hundred appends a second, a node's code is
 * compiled only after some seconds, and what is asked for is the speed of a cluster that runs.
 */
export function warmUpSecondsFor(seconds: number): number {
  return Math.max(seconds / 2, warmUpSecondsMin);
}

/** A peer's log, with a client connected to the node that leads. */
export interface PeerLog {
  /** Resolves when the entry is acknowledged; its bytes stay as they are until then. */
  append(entry: Buffer): Promise<void>;
  /** How many appends in flight give the highest throughput. */
  bulkInFlight(entryBytes: number): number;
  /** As `append`, by the means that the peer offers for high throughput. */
  appendInBulk?(entry: Buffer): Promise<void>;
  /** Appends the entry so often, as fast as that goes. */
  fill(entry: Buffer, count: number): Promise<void>;
  /** One pass over all entries, from the first one on. */
  readAll(onEntry: (bytes: number) => void): Promise<void>;
  /** `onEntry` is called for what is appended from now on, by a node that does not lead. */
  tail(onEntry: (bytes: number) => void): Promise<void>;
}

export async function peerLoad(log: PeerLog, workload: Workload): Promise<Load> {
  const { entryBytes } = workload;
  switch (workload.kind) {
    case 'append': {
      const appends = Array<Append>(workload.inFlight).fill((entry) => log.append(entry));
      return { turn: (seconds) => appendFor(appends, entryBytes, seconds) };
    }
    case 'bulk': {
      const append = (entry: Buffer) => log.appendInBulk?.(entry) ?? log.append(entry);
      const appends = Array<Append>(log.bulkInFlight(entryBytes)).fill(append);
      return {
        turn: async (seconds) => ({
          ...(await appendFor(appends, entryBytes, seconds)),
          latencyMs: null,
        }),
      };
    }
    case 'read':
      return readLoad(log, workload);
    case 'tail':
      return tailLoad(log, workload);
  }
}

type Append = PeerLog['append'];

/** Calls each of `appends` in its own closed loop. */
export async function appendFor(
  appends: readonly Append[],
  entryBytes: number,
  seconds: number,
): Promise<Measured> {
  const entry = new Payload(entryBytes).entry();
  const latencies = new Latencies();
  const tally = new Tally({ seconds, warmUpSeconds: rampSeconds });
  const appendInTurn = async (append: Append) => {
    let calledMs = performance.now();
    while (calledMs < tally.endMs) {
      await append(entry);
      const nowMs = performance.now();
      if (tally.add(nowMs, 1, entryBytes)) latencies.record(nowMs - calledMs);
      calledMs = nowMs;
    }
  };
  await Promise.all(appends.map(appendInTurn));
  return { ...tally.measured(performance.now()), latencyMs: latencies.summary };
}

async function readLoad(log: PeerLog, workload: ReadWorkload): Promise<Load> {
  const { entryBytes, totalBytes } = workload;
  const count = Math.ceil(totalBytes / entryBytes);
  await log.fill(new Payload(entryBytes).entry(), count);
  const pass = async () => {
    let entries = 0;
    await log.readAll((bytes) => {
      checkLength(bytes, entryBytes);
      entries += 1;
    });
    if (entries !== count) throw new Error(`${entries} entries were read, not ${count}`);
  };
  return {
    async turn(seconds) {
      const beginMs = performance.now();
      let passes = 0;
      for (; performance.now() < beginMs + 1000 * seconds; passes += 1) await pass();
      const elapsed = (performance.now() - beginMs) / 1000;
      return { entries: passes * count, seconds: elapsed, latencyMs: null };
    },
  };
}

/** Calls `work` so often, with so many calls on their way at a time. */
export async function repeat(
  count: number,
  inFlight: number,
  work: () => Promise<void>,
): Promise<void> {
  let left = count;
  const workInTurn = async () => {
    while (left > 0) {
      left -= 1;
      await work();
    }
  };
  await Promise.all(Array.from({ length: inFlight }, workInTurn));
}

export async function tailLoad(
  log: Pick<PeerLog, 'append' | 'tail'>,
  { entryBytes }: TailWorkload,
): Promise<Load> {
  const arrivals = new Arrivals(entryBytes);
  await log.tail((bytes) => arrivals.add(bytes));
  return { turn: (seconds) => tailFor(log, arrivals, entryBytes, seconds) };
}

async function tailFor(
  log: Pick<PeerLog, 'append'>,
  arrivals: Arrivals,
  entryBytes: number,
  seconds: number,
): Promise<Measured> {
  const entry = new Payload(entryBytes).entry();
  const latencies = new Latencies();
  const tally = new Tally({ seconds, warmUpSeconds: rampSeconds });
  while (performance.now() < tally.endMs) {
    const arrival = arrivals.next();
    // If the append fails nobody waits for it.
    arrival.catch(() => {});
    const calledMs = performance.now();
    await log.append(entry);
    const arrivedMs = await arrival;
    if (tally.add(arrivedMs, 1, entryBytes)) latencies.record(arrivedMs - calledMs);
  }
  return { ...tally.measured(performance.now()), latencyMs: latencies.summary };
}

/** Entries that a tail reader sees, one at a time. */
class Arrivals {
  readonly #entryBytes: number;
  #onNext: ((atMs: number) => void) | undefined;

  constructor(entryBytes: number) {
    this.#entryBytes = entryBytes;
  }

  add(bytes: number): void {
    const atMs = performance.now();
    checkLength(bytes, this.#entryBytes);
    this.#onNext?.(atMs);
  }

  /** When the next one was here. */
  async next(): Promise<number> {
    const quiet = new AbortController();
    const arrived = new Promise<number>((resolve) => (this.#onNext = resolve));
    const late = sleep(quietTimeoutMs, undefined, { signal: quiet.signal }).then(() => {
      throw new Error(`an entry was not seen within ${quietTimeoutMs} ms`);
    });
    try {
      return await Promise.race([arrived, late]);
    } finally {
      late.catch(() => {});
      quiet.abort();
    }
  }
}

function checkLength(bytes: number, expected: number): void {
  if (bytes !== expected) throw new Error(`an entry of ${bytes} bytes was read, not ${expected}`);
}

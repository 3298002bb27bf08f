/**
 * The staging pool: bodies that clients have uploaded to this node, in memory. An *unnamed* body waits for
 * the leader's reference. A *held* one was matched with its reference, and is kept until its batch is
 * committed: if a new leader truncates the batch and orders it again, the body need not travel again.
 *
 * Memory is bounded, per client and in all. An unnamed body is dropped only by age. Held ones are evicted for
 * it, oldest first, because the log has their bytes. While the pool is full, clients queue.
 */
import type { BatchHeader, BodySums, ProducerId } from '../../../proto/batch.js';
import { isSameBody, sumsOf } from '../../../proto/batch.js';
import type { Clock } from '../../../common/clock.js';
import { assert, LogLogError } from '../../../proto/errors.js';
import { headerBytes } from '../../../proto/limits.js';
import { ownedCopy } from '../../../proto/owned-bytes.js';
import type { StagedBody } from '../../../proto/service.js';
import type { StagedCounters } from '../../../proto/node-status.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { stagedOverheadBytes } from '../../settings/options.js';

export interface StagedUpload extends StagedBody {
  readonly producer: ProducerId;
}

/** Limits, and `heldBytes` in the counters, include stagedOverheadBytes for each body. */
export interface PoolOptions {
  /** The limit of the whole pool. */
  readonly bytesMax: number;
  /** The limit of one client's unnamed bodies. */
  readonly clientBytesMax: number;
  readonly batchesMax: number;
  readonly clientBatchesMax: number;
  readonly ageMsMax: number;
  /** This pool's part of `bytesMax`, if other logs share it. A larger body is admitted to an empty pool. */
  readonly shareOf?: (bytes: number) => number;
}

/** The options of a node limit bytes; a batch of few bytes costs memory as well. */
export function poolOptions(settings: LogSettings): PoolOptions {
  return {
    bytesMax: settings.stagingBytesMax,
    clientBytesMax: settings.stagingClientBytesMax,
    batchesMax: 65_536,
    clientBatchesMax: 4096,
    ageMsMax: settings.stagedAgeMsMax,
  };
}

/** Different bodies for one producer, epoch and sequence: two clients may use one producer id. */
export const candidatesMax = 4;

/**
 * `full`: stop reading and keep this one upload; `onRoom` says when to stage it again. `dropped`: too many
 * different bodies claim to be this batch. It was counted as mismatched; keep reading.
 */
export type Staging = 'staged' | 'full' | 'dropped';

/** One upload stream's side of the pool. */
export interface PoolClient {
  /** Throws BATCH_TOO_LARGE if the body would not even fit into an empty pool. */
  stage(upload: StagedUpload): Staging;
  /** What it has staged stays, because references to it may still come. */
  close(): void;
}

export type Match =
  | { readonly type: 'matched'; readonly body: Buffer }
  | { readonly type: 'missing' }
  /** There were bodies for the batch, but not the one that the leader has; they were dropped. */
  | { readonly type: 'mismatched' };

interface Client {
  readonly onRoom: () => void;
  unnamedBatches: number;
  unnamedBytes: number;
  state: 'reading' | 'waiting' | 'called' | 'closed';
  /** Memory cost of the last upload rejected because the pool was full. */
  rejectedCost: number;
}

interface Candidate {
  readonly client: Client;
  upload: StagedUpload;
  readonly sums: BodySums;
  readonly cost: number;
  stagedMs: number;
  /** The offset of the batch that it was matched with; null while it is unnamed. */
  offset: number | null;
}

export class StagingPool {
  readonly #options: PoolOptions;
  readonly #clock: Clock;
  readonly #candidates = new Map<string, readonly Candidate[]>();
  /** Longest staged first. */
  readonly #unnamed = new Set<Candidate>();
  /** Longest held first. */
  readonly #held = new Set<Candidate>();
  #unnamedBytes = 0;
  #heldBytes = 0;
  /** Clients that found the pool full, longest waiting first. */
  readonly #waiting = new Set<Client>();
  #isCalling = false;
  readonly #counters = {
    stagedBatches: 0,
    matchedBatches: 0,
    matchedBytes: 0,
    inlinedBatches: 0,
    inlinedBytes: 0,
    missing: 0,
    mismatched: 0,
    expired: 0,
  };

  constructor(options: PoolOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** `onRoom` is called once after each `full`, in a later turn of the event loop. */
  client(onRoom: () => void): PoolClient {
    const client: Client = {
      onRoom,
      unnamedBatches: 0,
      unnamedBytes: 0,
      state: 'reading',
      rejectedCost: 0,
    };
    return {
      stage: (upload) => {
        assert(client.state !== 'closed', 'a closed client stages nothing');
        const staging = this.#stage(client, upload);
        if (staging !== 'full') this.#leaveQueue(client, 'reading');
        return staging;
      },
      close: () => this.#leaveQueue(client, 'closed'),
    };
  }

  /** Finds the body of a reference by its digest. */
  match(header: BatchHeader): Match {
    const candidates = this.#candidates.get(keyOf(header)) ?? [];
    if (candidates.length === 0) return { type: 'missing' };
    const found = candidates.find(({ sums }) => isSameBody(sums, header));
    if (found === undefined) {
      this.#counters.mismatched += candidates.length;
      for (const candidate of candidates) this.#drop(candidate);
      return { type: 'mismatched' };
    }
    this.#leave(found);
    this.#enter(found, header.offset);
    this.#counters.matchedBatches += 1;
    this.#counters.matchedBytes += found.upload.body.length;
    return { type: 'matched', body: found.upload.body };
  }

  /** The leader sent this body itself, so no reference to an uploaded one will come. */
  inlined(header: BatchHeader): void {
    this.#counters.inlinedBatches += 1;
    this.#counters.inlinedBytes += header.bodyBytes;
    for (const candidate of this.#candidates.get(keyOf(header)) ?? []) {
      if (candidate.offset === null) this.#drop(candidate);
    }
  }

  /** A reference came, and its body did not come in time. */
  missed(): void {
    this.#counters.missing += 1;
  }

  /** Drops the held bodies whose batches end at or before `offset`. */
  committed(offset: number): void {
    for (const candidate of this.#held) {
      if (heldEnd(candidate) > offset) break;
      this.#drop(candidate);
    }
  }

  /** The batches from `offset` on are no longer in the log: their bodies are unnamed again. */
  truncated(offset: number): void {
    for (const candidate of this.#held) {
      if (heldEnd(candidate) <= offset) continue;
      this.#leave(candidate);
      this.#enter(candidate, null);
    }
  }

  /** Drops what has waited too long for its reference. To be called about every second. */
  expire(): void {
    const oldestMs = this.#clock.monotonicMs() - this.#options.ageMsMax;
    for (const candidate of this.#unnamed) {
      if (candidate.stagedMs >= oldestMs) break;
      this.#counters.expired += 1;
      this.#drop(candidate);
    }
  }

  get counters(): StagedCounters {
    return {
      heldBatches: this.#unnamed.size + this.#held.size,
      heldBytes: this.#unnamedBytes + this.#heldBytes,
      // Last, because V8 is slow to add properties after a spread. The simulator calls this after every event.
      ...this.#counters,
    };
  }

  #stage(client: Client, upload: StagedUpload): Staging {
    const cost = upload.body.length + stagedOverheadBytes;
    this.#checkSize(cost);
    // Hashes now rather than when the reference arrives, because a quorum is waiting for this node then.
    const sums = sumsOf(upload.body);
    const rivals = this.#candidates.get(keyOf(upload)) ?? [];
    const known = rivals.find((rival) => isSameBody(rival.sums, sums));
    if (known !== undefined) {
      this.#renew(known);
      return 'staged';
    }
    if (rivals.length >= candidatesMax) {
      this.#counters.mismatched += 1;
      return 'dropped';
    }
    const first = this.#firstWaiting();
    const isItsTurn = first === undefined || first === client;
    if (!this.#quotaHasRoom(client, cost) || !isItsTurn || !this.#hasRoom(cost)) {
      client.state = 'waiting';
      client.rejectedCost = cost;
      this.#waiting.add(client);
      return 'full';
    }
    this.#add(client, upload, sums, cost);
    return 'staged';
  }

  #add(client: Client, upload: StagedUpload, sums: BodySums, cost: number): void {
    this.#evict(cost);
    const candidate: Candidate = {
      client,
      upload: { ...upload, body: unpinned(upload.body) },
      sums,
      cost,
      stagedMs: 0,
      offset: null,
    };
    const key = keyOf(upload);
    this.#candidates.set(key, [...(this.#candidates.get(key) ?? []), candidate]);
    this.#enter(candidate, null);
    this.#counters.stagedBatches += 1;
  }

  /** The same body was uploaded again, which resets its age. */
  #renew(candidate: Candidate): void {
    if (candidate.offset !== null) return;
    this.#leave(candidate);
    this.#enter(candidate, null);
  }

  /** Makes a candidate unnamed, or held for the batch at `offset`. */
  #enter(candidate: Candidate, offset: number | null): void {
    const { client, cost } = candidate;
    candidate.offset = offset;
    if (offset !== null) {
      this.#held.add(candidate);
      this.#heldBytes += cost;
      return;
    }
    candidate.stagedMs = this.#clock.monotonicMs();
    this.#unnamed.add(candidate);
    this.#unnamedBytes += cost;
    client.unnamedBatches += 1;
    client.unnamedBytes += cost;
  }

  #leave(candidate: Candidate): void {
    const { client, cost } = candidate;
    if (this.#held.delete(candidate)) {
      this.#heldBytes -= cost;
      return;
    }
    this.#unnamed.delete(candidate);
    this.#unnamedBytes -= cost;
    client.unnamedBatches -= 1;
    client.unnamedBytes -= cost;
    this.#callSoon();
  }

  #drop(candidate: Candidate): void {
    this.#leave(candidate);
    const key = keyOf(candidate.upload);
    const rest = (this.#candidates.get(key) ?? []).filter((other) => other !== candidate);
    if (rest.length === 0) this.#candidates.delete(key);
    else this.#candidates.set(key, rest);
    // When a Map or Set grows, V8 may take everything in its old table for reachable until the next
    // full garbage collection. The bodies must not stay in memory with it.
    candidate.upload = { ...candidate.upload, body: nothing };
  }

  #checkSize(cost: number): void {
    const limit = Math.min(this.#options.bytesMax, this.#options.clientBytesMax);
    if (cost <= limit) return;
    const bodyBytesMax = limit - stagedOverheadBytes;
    const reason = `a body of ${cost - stagedOverheadBytes} bytes is larger than the staging quota, ${bodyBytesMax} bytes`;
    throw new LogLogError('BATCH_TOO_LARGE', reason, { limit: bodyBytesMax });
  }

  #quotaHasRoom(client: Client, cost: number): boolean {
    return (
      client.unnamedBatches < this.#options.clientBatchesMax &&
      client.unnamedBytes + cost <= this.#options.clientBytesMax
    );
  }

  /** Whether the cost would fit if all held bodies were evicted. */
  #hasRoom(cost: number): boolean {
    return (
      this.#unnamed.size < this.#options.batchesMax &&
      this.#unnamedBytes + cost <= Math.max(this.#bytesMax, cost)
    );
  }

  get #bytesMax(): number {
    const { bytesMax, shareOf } = this.#options;
    return shareOf?.(bytesMax) ?? bytesMax;
  }

  #evict(cost: number): void {
    const { batchesMax } = this.#options;
    const bytesMax = this.#bytesMax;
    for (const candidate of this.#held) {
      const bytes = this.#unnamedBytes + this.#heldBytes + cost;
      if (bytes <= bytesMax && this.#unnamed.size + this.#held.size < batchesMax) break;
      this.#drop(candidate);
    }
  }

  #leaveQueue(client: Client, state: 'reading' | 'closed'): void {
    client.state = state;
    if (this.#waiting.delete(client)) this.#callSoon();
  }

  /**
   * The client that may take the next free space in the pool. Without turns, a large body would wait for as
   * long as others upload small ones. A client whose own quota is used up delays no others.
   */
  #firstWaiting(): Client | undefined {
    for (const client of this.#waiting) {
      if (this.#quotaHasRoom(client, client.rejectedCost)) return client;
    }
    return undefined;
  }

  /** The first waiting client, if its upload fits and it has not been called yet. */
  #nextToCall(): Client | undefined {
    const first = this.#firstWaiting();
    return first?.state === 'waiting' && this.#hasRoom(first.rejectedCost) ? first : undefined;
  }

  /** Later, because a client that is called stages at once, in the middle of the caller's work. */
  #callSoon(): void {
    if (this.#isCalling || this.#nextToCall() === undefined) return;
    this.#isCalling = true;
    this.#clock.soon(() => {
      this.#isCalling = false;
      for (let next = this.#nextToCall(); next !== undefined; next = this.#nextToCall()) {
        next.state = 'called';
        next.onRoom();
      }
    });
  }
}

const nothing = Buffer.alloc(0);

export function keyOf(batch: { producer: ProducerId; epoch: number; sequence: number }): string {
  return `${batch.producer} ${batch.epoch} ${batch.sequence}`;
}

/** A body is often a view of the message that it came in, and would keep all of it in memory. */
function unpinned(body: Buffer): Buffer {
  return body.buffer.byteLength <= 2 * body.length ? body : ownedCopy(body);
}

function heldEnd({ offset, upload }: Candidate): number {
  assert(offset !== null, 'a held body has an offset');
  return offset + headerBytes + upload.body.length;
}

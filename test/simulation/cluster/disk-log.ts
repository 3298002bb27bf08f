/**
 * The log that lies on one node's disk, as a power cut would leave it: followed batch by batch as
 * far as the node says that it is durable, every header, body and chain value verified once.
 */
import { join } from 'node:path';
import type { Batch, Chain } from '../../../proto/batch.js';
import { batchEnd, decodeBatch, hasDigest, nextChain, noProducer } from '../../../proto/batch.js';
import { membershipIn } from '../../../server/log/membership-body.js';
import { positionOf, segmentName, segmentsIn } from '../../../server/log/segment.js';
import type { MembershipAt } from '../../../server/raft/types.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory } from '../../../testing/simulated-cluster.js';
import type { MemoryDisk } from '../../../testing/memory-disk.js';
import type { Stored } from './stored-log.js';
import { StoredLog } from './stored-log.js';
import { syncedBytes } from './synced-bytes.js';

const segments = segmentsIn(directory);

export class DiskLog extends StoredLog {
  readonly #genesis: () => Chain;
  /** Of the segment that the last batch lies in. */
  readonly #bases: number[] = [];

  constructor(founding: MembershipAt, genesis: () => Chain) {
    super(founding);
    this.#genesis = genesis;
  }

  /** Forgets the batches that end behind `offset`, and hands each of them on. */
  cut(offset: number, onCut: (batch: Stored) => void): void {
    for (let last = this.last; last !== undefined && last.end > offset; last = this.last) {
      this.batches.pop();
      this.#bases.pop();
      onCut(last);
    }
  }

  /** The log begins at `offset`: what is before it is what `committed` has, and no longer on the disk. */
  begin(committed: StoredLog, offset: number): void {
    if (this.upTo(offset)?.end === offset) return;
    this.cut(0, () => undefined);
    for (const batch of committed.behind(0)) {
      if (batch.end > offset) return;
      this.batches.push(batch);
      this.#bases.push(offset);
    }
  }

  /** Follows the disk up to `offset`; returns what is wrong there, if anything is. */
  follow(disk: MemoryDisk, offset: number, onBatch: (batch: Stored) => void): string | undefined {
    let base = this.#bases.at(-1) ?? 0;
    while (this.end < offset) {
      const from = this.end;
      const bytes = syncedBytes(disk, pathOf(base), positionOf(base, from), offset - from);
      if (bytes === undefined || bytes.length === 0) {
        if (base === from) return `there is no segment with offset ${from}`;
        base = from;
        continue;
      }
      const problem = this.#take(bytes, base, onBatch);
      if (problem !== undefined) return `at offset ${this.end}: ${problem}`;
    }
    return this.end === offset ? undefined : `no batch ends at ${offset}`;
  }

  /** The batches in `bytes`, which begin where this log ends. */
  #take(bytes: Buffer, base: number, onBatch: (batch: Stored) => void): string | undefined {
    for (let at = 0; at < bytes.length;) {
      const decoded = decodeBatch(bytes, at);
      if (!decoded.ok) return decoded.reason;
      const { header, headerBytes } = decoded.batch;
      if (header.offset !== this.end) return `the batch says that it is at ${header.offset}`;
      if (nextChain(this.last?.chain ?? this.#genesis(), headerBytes) !== header.chain) {
        return 'the chain is broken';
      }
      if (!hasDigest(decoded.batch)) return 'the digest does not match the body';
      const stored = storedOf(decoded.batch, this.membership);
      this.batches.push(stored);
      this.#bases.push(base);
      onBatch(stored);
      at += stored.end - stored.offset;
    }
    return undefined;
  }
}

function pathOf(base: number): string {
  return join(segments, segmentName(base));
}

function storedOf({ header, body }: Batch, before: MembershipAt): Stored {
  const { kind, offset, term, chain, producer, epoch, sequence } = header;
  const end = batchEnd(header);
  const isOwn = producer === noProducer || kind === 'noop';
  const identity = isOwn ? null : `${producer} ${kind} ${epoch} ${sequence}`;
  const membership = kind === 'membership' ? { ...membershipIn(body), offset, end } : before;
  return { offset, end, term, chain, identity, membership };
}

/** Whether the default log on a node's disk is in appending mode. */
export function isAppending({ disk }: SimulatedNode): boolean {
  return disk.contentOf(`${directory}/truncation`).includes('"appending":true');
}

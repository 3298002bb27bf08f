/**
 * Tests whether other nodes can send to this one four times as fast as a given rate. The samples are requested one after
 * the other, so a test of a slow link ends with its first sample.
 */
import type { NodeId } from '../raft/types.js';
import type { PeerMessage } from './peer-messages.js';

/** A leader shares its uplink among its followers, so even on equal links a follower sends up to twice as fast. */
const samplesPerTest = 4;
const testMs = 1000;

/** Smaller samples would fit into the burst that a rate limiter allows. */
const sampleBytesMin = 128 * 1024;
const sampleBytesMax = 8 * 2 ** 20;

/** Higher rates are not tested. */
export const testedBytesPerMsMax = sampleBytesMax / testMs;

type SampleRequest = Extract<PeerMessage, { type: 'sampleRequest' }>;

export interface LinkTestPlan {
  /** Distinguishes the samples of this test from late ones of an earlier test. */
  readonly id: number;
  readonly peers: readonly NodeId[];
  readonly bytesPerMs: number;
  readonly nowMs: () => number;
  readonly send: (to: NodeId, message: PeerMessage) => void;
}

export class LinkTest {
  readonly #plan: LinkTestPlan;
  readonly #endMs: number;
  readonly #sampleCounts = new Map<NodeId, number>();

  constructor(plan: LinkTestPlan) {
    this.#plan = plan;
    this.#endMs = plan.nowMs() + testMs;
    for (const peer of plan.peers) this.#request(peer);
  }

  hasPassed(peer: NodeId): boolean {
    return (this.#sampleCounts.get(peer) ?? 0) >= samplesPerTest;
  }

  onSample(from: NodeId, id: number): void {
    if (id !== this.#plan.id || this.#plan.nowMs() > this.#endMs) return;
    this.#sampleCounts.set(from, (this.#sampleCounts.get(from) ?? 0) + 1);
    if (!this.hasPassed(from)) this.#request(from);
  }

  #request(peer: NodeId): void {
    const { id, bytesPerMs, send } = this.#plan;
    const length = Math.max(sampleBytesMin, Math.ceil(bytesPerMs * testMs));
    send(peer, { type: 'sampleRequest', term: 0, id, length });
  }
}

export function sampleFor({ id, length }: SampleRequest): PeerMessage {
  return { type: 'sample', term: 0, id, padding: Buffer.alloc(Math.min(length, sampleBytesMax)) };
}

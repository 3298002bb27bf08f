/** One consumer's calls of `HoldCursor`: see docs/internals/protocol.md. Each is repeated until its signal is aborted. */
import type { HoldCursorReply, HoldCursorRequest } from '../../proto/cursor-lease.js';
import { ask } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { stallMsMax } from '../timing.js';
import type { Tenure } from './tenure.js';

type Fields = Pick<HoldCursorRequest, 'epoch' | 'move' | 'failure' | 'release'>;

export interface LeaseReply extends HoldCursorReply {
  /** When the lease ends by this process's monotonic clock, if the caller has it. */
  readonly expiresAtMs: number;
}

export class CursorLease {
  readonly #cluster: ClusterView;
  readonly #own: Pick<HoldCursorRequest, 'name' | 'session' | 'leaseMs' | 'process'>;

  constructor(cluster: ClusterView, name: string, leaseMs: number) {
    const { random, processName = 'unknown' } = cluster.environment;
    const session = 1 + random.bytes(6).readUIntLE(0, 6);
    this.#cluster = cluster;
    this.#own = { name, session, leaseMs, process: processName };
  }

  /** If another consumer has the lease, the reply comes when that ends, or after `waitMs`. */
  acquire(waitMs: number, signal: AbortSignal): Promise<LeaseReply> {
    return this.#call(() => ({}), signal, waitMs);
  }

  /** Also saves the progress, and reports the failure. */
  renew(tenure: Tenure, signal: AbortSignal): Promise<LeaseReply> {
    return this.#call(() => fieldsOf(tenure, tenure.done), signal);
  }

  /** Saves `offset`, and releases the cursor. Returns where that is then. */
  async finish(tenure: Tenure, offset: number, signal: AbortSignal): Promise<number | undefined> {
    // The release must name the position even if it stays, because a save with an unknown outcome may have changed it.
    const move = () => tenure.moveTo(offset) ?? { expect: offset, offset };
    for (;;) {
      const fields = () => ({ ...fieldsOf(tenure, offset), move: move(), release: true });
      const reply = await this.#call(fields, signal);
      if (tenure.accept(reply)) continue;
      if (reply.epoch !== undefined) await this.release(signal);
      return reply.offset;
    }
  }

  async release(signal: AbortSignal): Promise<void> {
    await this.#call(() => ({ release: true }), signal);
  }

  #call(fields: () => Fields, signal: AbortSignal, waitMs = 0): Promise<LeaseReply> {
    const cluster = this.#cluster;
    return ask(cluster, signal, {
      what: 'holding the cursor',
      route: { type: 'leader' },
      attemptTimeoutMs: stallMsMax + waitMs,
      isWaiting: waitMs > 0,
      finalCodes: ['OFFSET_BEYOND_END'],
      ask: async (service, attempt) => {
        const expiresAtMs = cluster.environment.clock.monotonicMs() + this.#own.leaseMs;
        const request = { ...this.#own, ...fields(), waitMs, ...cluster.identity() };
        return { ...(await service.holdCursor(request, attempt)), expiresAtMs };
      },
    });
  }
}

function fieldsOf(tenure: Tenure, offset: number): Fields {
  const { epoch, failure } = tenure;
  const move = tenure.moveTo(offset);
  return { epoch, ...(move && { move }), ...(failure && { failure }) };
}

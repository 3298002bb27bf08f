/** One consumer's calls of `HoldCursor`: see docs/internals/format.md#consumers. Each is repeated until its signal is aborted. */
import type { HoldCursorReply, HoldCursorRequest } from '../../proto/cursor-lease.js';
import { leaseMsMax } from '../../proto/cursor-lease.js';
import { ask } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { stallMsMax } from '../timing.js';
import type { Renewal, Tenure } from './tenure.js';

type Fields = Pick<HoldCursorRequest, 'epoch' | 'move' | 'failure' | 'release'>;

export type LeaseReply = HoldCursorReply & Renewal;

/** The longest lease, as a multiple of the configured one. */
const growthMax = 64;

export class CursorLease {
  readonly #cluster: ClusterView;
  readonly #own: Pick<HoldCursorRequest, 'name' | 'session' | 'process'>;
  readonly #leaseMsMax: number;
  #leaseMs: number;
  /** The saved position at the last expiry that left work unsaved. */
  #expiredAt: number | undefined;

  constructor(cluster: ClusterView, name: string, leaseMs: number) {
    const { random, processName = 'unknown' } = cluster.environment;
    const session = 1 + random.bytes(6).readUIntLE(0, 6);
    this.#cluster = cluster;
    this.#own = { name, session, process: processName };
    this.#leaseMs = leaseMs;
    this.#leaseMsMax = Math.min(leaseMsMax, growthMax * leaseMs);
  }

  /**
   * Doubles the lease if it has expired over the same work before, and returns its length. Otherwise the replicas would
   * repeat forever an entry whose handler blocks the event loop beyond the lease.
   */
  noteExpiry({ saved, begun }: Tenure): number {
    if (begun <= saved) return this.#leaseMs;
    if (this.#expiredAt === saved) this.#leaseMs = Math.min(2 * this.#leaseMs, this.#leaseMsMax);
    this.#expiredAt = saved;
    return this.#leaseMs;
  }

  /** If another consumer has the lease, the reply comes when that ends, or after `waitMs`. */
  acquire(waitMs: number, signal: AbortSignal): Promise<LeaseReply> {
    return this.#call(() => ({}), signal, waitMs);
  }

  /** Also saves the progress, and reports the failure. */
  renew(tenure: Tenure, signal: AbortSignal): Promise<LeaseReply> {
    return this.#call(() => fieldsOf(tenure, tenure.done), signal);
  }

  /** Saves the progress, and releases the cursor. */
  async finish(tenure: Tenure, signal: AbortSignal): Promise<void> {
    const offset = tenure.done;
    // The release must name the position even if it stays, because a save with an unknown outcome may have changed it.
    const move = () => tenure.moveTo(offset) ?? { expect: offset, offset };
    for (;;) {
      const fields = () => ({ ...fieldsOf(tenure, offset), move: move(), release: true });
      const reply = await this.#call(fields, signal);
      if (tenure.accept(reply)) continue;
      if (reply.epoch !== undefined) await this.release(signal);
      return;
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
        const [sentAtMs, leaseMs] = [cluster.environment.clock.monotonicMs(), this.#leaseMs];
        const request = { ...this.#own, ...fields(), leaseMs, waitMs, ...cluster.identity() };
        return { ...(await service.holdCursor(request, attempt)), sentAtMs, leaseMs };
      },
    });
  }
}

function fieldsOf(tenure: Tenure, offset: number): Fields {
  const { epoch, failure } = tenure;
  const move = tenure.moveTo(offset);
  return { epoch, ...(move && { move }), ...(failure && { failure }) };
}

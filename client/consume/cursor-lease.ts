/** One consumer's requests for its cursor: see docs/internals/format.md#consumers. Each is repeated until its signal is aborted. */
import { leaseMsMax } from '../../proto/cursor-lease.js';
import type { Attempt, HoldRequest, LeaseReply, Place, Source } from './source.js';
import type { Tenure } from './tenure.js';

type Fields<At extends Place> = Omit<HoldRequest<At>, 'session' | 'process' | 'leaseMs'>;

/** The longest lease, as a multiple of the configured one. */
const growthMax = 64;

export class CursorLease<At extends Place> {
  readonly #source: Source<At, Attempt>;
  readonly #own: Pick<HoldRequest<At>, 'session' | 'process' | 'hasCheckpoint'>;
  readonly #leaseMsMax: number;
  #leaseMs: number;
  /** The saved position at the last expiry that left work unsaved. */
  #expiredAt: At | undefined;

  constructor(source: Source<At, Attempt>, leaseMs: number, hasCheckpoint: boolean) {
    const { random, processName = 'unknown' } = source.environment;
    const session = 1 + random.bytes(6).readUIntLE(0, 6);
    this.#source = source;
    this.#own = { session, process: processName, ...(hasCheckpoint && { hasCheckpoint }) };
    this.#leaseMs = leaseMs;
    this.#leaseMsMax = Math.min(leaseMsMax, growthMax * leaseMs);
  }

  get leaseMs(): number {
    return this.#leaseMs;
  }

  /**
   * Doubles the lease if it has expired over the same work before. Otherwise the replicas would repeat forever an entry whose
   * handler blocks the event loop beyond the lease.
   */
  noteExpiry({ saved, begun }: Tenure<At>): void {
    if (begun <= saved) return;
    if (this.#expiredAt === saved) this.#leaseMs = Math.min(2 * this.#leaseMs, this.#leaseMsMax);
    this.#expiredAt = saved;
  }

  /** If another consumer has the lease, the reply comes when that ends, or after at most `waitMs`. */
  acquire(waitMs: number, challenges: boolean, signal: AbortSignal): Promise<LeaseReply<At>> {
    return this.#call(() => ({ waitMs, challenges }), signal);
  }

  /** Also saves the progress, and reports the failure. */
  renew(tenure: Tenure<At>, signal: AbortSignal): Promise<LeaseReply<At>> {
    return this.#call(() => fieldsOf(tenure, tenure.done), signal);
  }

  /** Saves the progress, and releases the cursor. */
  async finish(tenure: Tenure<At>, signal: AbortSignal): Promise<void> {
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

  #call(fields: () => Fields<At>, signal: AbortSignal): Promise<LeaseReply<At>> {
    return this.#source.hold(() => ({ ...this.#own, ...fields(), leaseMs: this.#leaseMs }), signal);
  }
}

function fieldsOf<At extends Place>(tenure: Tenure<At>, offset: At): Fields<At> {
  const { epoch, failure } = tenure;
  const move = tenure.moveTo(offset);
  return { epoch, ...(move && { move }), ...(failure && { failure }) };
}

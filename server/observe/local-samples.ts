/** Figures that a service of this node counts for the metrics, possibly in another thread. */
import type { Clock } from '../../common/clock.js';
import type { LocalRelays } from '../../proto/relay.js';

/** After a request has taken so long, scrapes report the previous sample instead of waiting for it. */
export const sampleWaitMsMax = 1000;

/** After a request has taken so long, the previous sample is withdrawn. It exceeds the wait for a quorum. */
export const sampleDelayMsMax = 60_000;

/** Has at most one request in flight, so that scrapes neither wait for a quorum nor queue for a busy application. */
export class LocalSamples<Sample> {
  readonly #relays: LocalRelays;
  readonly #service: string;
  readonly #clock: Clock;
  #sample: Sample | undefined;
  #request: { readonly startMs: number; readonly waited: Promise<void> } | undefined;

  /** The service replies with the JSON of a sample, or with null. */
  constructor(relays: LocalRelays, service: string, clock: Clock) {
    this.#relays = relays;
    this.#service = service;
    this.#clock = clock;
  }

  /** Undefined if this node does not run the service, or that has failed or has nothing to report. */
  async read(): Promise<Sample | undefined> {
    this.#request ??= { startMs: this.#clock.monotonicMs(), waited: this.#refresh() };
    const { startMs, waited } = this.#request;
    await waited;
    return this.#clock.monotonicMs() - startMs > sampleDelayMsMax ? undefined : this.#sample;
  }

  #refresh(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.after(sampleWaitMsMax, resolve);
      void this.#relays
        .callLocal(this.#service)
        .then((reply) => JSON.parse(reply?.toString() ?? 'null') as Sample | null)
        .catch(() => null)
        .then((sample) => {
          this.#sample = sample ?? undefined;
          this.#request = undefined;
          timer.cancel();
          resolve();
        });
    });
  }
}

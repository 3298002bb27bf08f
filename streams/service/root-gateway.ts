/**
 * The gateway of the default log. LevelDB accepts no write after it has run out of disk space, so the gateway is then
 * opened again, as by a restart, and catches up from the log.
 */
import { Scope, sleep, timeoutMsMax } from '../../common/call-scope.js';
import { isDiskFull } from '../../machine/failures.js';
import type { OpeningLimits } from '../../machine/machine-options.js';
import { opening } from '../../machine/machine-options.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Gateway } from './gateway.js';
import { openGateway } from './open-gateway.js';
import type { Perform } from './operations.js';
import { performOn } from './operations.js';

const retryMs = 1000;

/** Another node could answer such a call, but the local store stays as it is. */
const localFailures: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DATA_CORRUPT', 'INTERNAL']);

/** Whether a gateway that has failed to open may open later, with a quorum or with disk space. */
export function canRetryOpening(error: unknown): boolean {
  const { code, retry } = asLogLogError(error);
  return isDiskFull(error) || (retry !== 'no' && !localFailures.has(code));
}

export class RootGateway {
  readonly perform: Perform = (name, request, signal) => {
    if (this.#outage !== undefined) return Promise.reject(this.#outage);
    const result = this.#perform(name, request, signal);
    // Live readers continue after an outage, but would end with the gateway that is being replaced.
    return name === 'page'
      ? result.catch((error: unknown) => Promise.reject(this.#outage ?? error))
      : result;
  };
  readonly #open: (limits: OpeningLimits) => Promise<Gateway>;
  readonly #scope: Scope;
  #gateway: Gateway;
  #perform: Perform;
  /** Set while there is no working gateway. */
  #outage: LogLogError | undefined;
  #onGateway: (gateway: Gateway) => void = () => {};
  #reopening: Promise<void> | undefined;

  static async open(
    ...[log, settings, options]: Parameters<typeof openGateway>
  ): Promise<RootGateway> {
    const open = (limits: OpeningLimits): Promise<Gateway> =>
      openGateway(log, settings, { ...options, ...limits });
    return new RootGateway(await open({}), open);
  }

  private constructor(gateway: Gateway, open: (limits: OpeningLimits) => Promise<Gateway>) {
    this.#open = open;
    this.#scope = new Scope(gateway.parts.clock, 'the streams', {});
    this.#gateway = gateway;
    this.#perform = performOn(gateway);
    this.#watch(gateway);
  }

  get gateway(): Gateway {
    return this.#gateway;
  }

  /** Calls `listener` with the current gateway, and with each that replaces it. */
  forEachGateway(listener: (gateway: Gateway) => void): void {
    this.#onGateway = listener;
    listener(this.#gateway);
  }

  async close(): Promise<void> {
    const closed = new LogLogError('CLOSED', 'the streams are closed');
    this.#scope.abort(closed);
    if (this.#reopening !== undefined) await this.#reopening;
    if (this.#outage !== undefined) this.#outage = closed;
    await this.#gateway.close();
  }

  #watch(gateway: Gateway): void {
    gateway.parts.machine.on('stopped', (reason) => {
      if (isDiskFull(reason) && this.#scope.reason === undefined)
        this.#reopening = this.#reopen(reason);
    });
  }

  async #reopen({ message: reason }: LogLogError): Promise<void> {
    const { clock, logger } = this.#gateway.parts;
    const { signal } = this.#scope;
    logger?.warn({ reason }, 'the stream store needs disk space; waiting');
    const message = "the disk of this gateway's store was full; streams resume when it has space";
    this.#outage = new LogLogError('UNAVAILABLE', message);
    // Closing reports the failed write again.
    await this.#gateway.close().catch(() => {});
    while (!signal.aborted) {
      try {
        this.#gateway = await this.#open({ [opening]: { signal, timeoutMs: timeoutMsMax } });
        this.#perform = performOn(this.#gateway);
        this.#outage = undefined;
        this.#watch(this.#gateway);
        return this.#onGateway(this.#gateway);
      } catch (error) {
        if (!canRetryOpening(error)) {
          this.#outage = asLogLogError(error);
          return;
        }
        await sleep(clock, retryMs, signal).catch(() => {});
      }
    }
  }
}

/** Which logs have sessions. A write gets a ticket only if its log had them before it was sent. */
import type { Clock } from '../../common/clock.js';
import { asLogLogError } from '../../proto/errors.js';
import { sessionsVersion } from '../state/stream-command.js';

/** How often a log without sessions is checked for an upgrade. */
const recheckMs = 1000;

type Ask = (log: string | undefined) => Promise<{ readonly version: number }>;

export class LogVersions {
  readonly #clock: Clock;
  readonly #ask: Ask;
  readonly #known = new Map<string | undefined, { hasSessions: boolean; checkedMs: number }>();
  readonly #asking = new Map<string | undefined, Promise<boolean>>();

  constructor(clock: Clock, ask: Ask) {
    this.#clock = clock;
    this.#ask = ask;
  }

  /** Writes wait for the answer, and keep their order. */
  hasSessions(log: string | undefined): boolean | Promise<boolean> {
    const known = this.#known.get(log);
    if (known?.hasSessions === true) return true;
    const isRecent = known !== undefined && this.#clock.monotonicMs() - known.checkedMs < recheckMs;
    return isRecent ? false : this.#check(log);
  }

  /** For a log that is being upgraded. */
  forget(log: string | undefined): void {
    this.#known.delete(log);
  }

  #check(log: string | undefined): Promise<boolean> {
    const asking =
      this.#asking.get(log) ?? this.#learn(log).finally(() => this.#asking.delete(log));
    this.#asking.set(log, asking);
    return asking;
  }

  async #learn(log: string | undefined): Promise<boolean> {
    const { version } = await this.#ask(log).catch((error: unknown) => {
      // The gateway is too old to tell, or the caller may only append.
      const { code } = asLogLogError(error);
      if (code === 'PROTOCOL_VERSION' || code === 'PERMISSION_DENIED') return { version: 1 };
      throw error;
    });
    const hasSessions = version >= sessionsVersion;
    this.#known.set(log, { hasSessions, checkedMs: this.#clock.monotonicMs() });
    return hasSessions;
  }
}

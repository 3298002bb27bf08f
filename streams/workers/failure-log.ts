/**
 * Logs the failures of one worker at a bounded rate. Within an interval, each distinct failure is logged once. Repeats,
 * and failures beyond the limits, are counted by kind, and the counts are logged when the interval or the worker ends.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import { describeFailure, isReadable, loggedLengthMax, stackOf } from './failure-text.js';
import type { Delivery } from './worker-options.js';

const intervalMs = 60_000;

/** Per interval. One error in many streams must not displace the other kinds. */
export const kindsMax = 20;
export const linesPerKindMax = 5;

/** Failures whose reasons differ at most in numbers, such as IDs. */
interface Kind {
  /** The path and reason of those that were logged. */
  readonly logged: Set<string>;
  suppressed: number;
  /** The last that was suppressed. */
  example?: { readonly path: string | undefined; readonly reason: string };
}

const otherKinds = '';

export class FailureLog {
  readonly #logger: Pick<Logger, 'warn'>;
  readonly #clock: Clock;
  readonly #group: string;
  readonly #kinds = new Map<string, Kind>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(logger: Pick<Logger, 'warn'>, clock: Clock, group: string, stopped: AbortSignal) {
    this.#logger = logger;
    this.#clock = clock;
    this.#group = group;
    stopped.addEventListener('abort', () => {
      this.#isClosed = true;
      this.#flush();
    });
  }

  /** Without a delivery, it is a failure of the worker. Never throws. */
  add(error: unknown, delivery?: Delivery): void {
    const { path, offset, attempt } = delivery ?? {};
    const reason = describeFailure(error, loggedLengthMax);
    // A stopped worker has only the failures of its last handlers left, and its timer would keep the process running.
    if (!this.#isClosed && !this.#admit(path, reason)) return;
    if (delivery === undefined)
      return isolated(() =>
        this.#logger.warn(
          withKind('workerFailure', { group: this.#group, reason }),
          'consumer group worker failed',
        ),
      );
    const thrown = isReadable(error) ? { err: error } : { stack: stackOf(error) };
    isolated(() =>
      this.#logger.warn(
        withKind('workerFailure', { group: this.#group, reason, path, offset, attempt, ...thrown }),
        'consumer group handler failed',
      ),
    );
  }

  #admit(path: string | undefined, reason: string): boolean {
    this.#timer ??= this.#clock.after(intervalMs, () => this.#flush());
    const own = `:${reason.replace(/[\da-f-]+/gi, (run) => (/\d/.test(run) ? '0' : run))}`;
    const key = this.#kinds.has(own) || this.#kinds.size < kindsMax ? own : otherKinds;
    const kind = this.#kinds.get(key) ?? { logged: new Set(), suppressed: 0 };
    this.#kinds.set(key, kind);
    const line = `${path} ${reason}`;
    if (!kind.logged.has(line) && kind.logged.size < linesPerKindMax) {
      kind.logged.add(line);
      return true;
    }
    kind.suppressed += 1;
    kind.example = { path, reason };
    return false;
  }

  #flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const { suppressed, example } of this.#kinds.values())
      if (suppressed > 0)
        isolated(() =>
          this.#logger.warn(
            withKind('workerFailure', { group: this.#group, suppressed, ...example }),
            'consumer group failures were suppressed',
          ),
        );
    this.#kinds.clear();
  }
}

function isolated(log: () => void): void {
  try {
    log();
  } catch {
    // A logger that fails must not end the lease, and there is nowhere else to report it.
  }
}

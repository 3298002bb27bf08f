/**
 * Logs the failures of one worker at a bounded rate. Within an interval, each distinct failure is logged once. Repeats,
 * and failures beyond the limits, are counted by kind, and the counts are logged when the interval or the worker ends.
 */
import type { Clock, Timer } from './clock.js';
import type { Logger } from './logger.js';
import { withKind } from './logger.js';
import { describeFailure, isReadable, loggedLengthMax, stackOf } from './failure-text.js';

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

/** The worker whose failures are logged. */
export interface FailureSubject {
  /** Added to every message. */
  readonly fields: object;
  readonly messages: Readonly<Record<'worker' | 'handler' | 'suppressed', string>>;
}

interface Attempt {
  readonly path?: string;
  readonly offset?: string | number;
  readonly attempt: number;
}

const otherKinds = '';

export class FailureLog {
  readonly #logger: Pick<Logger, 'warn'>;
  readonly #clock: Clock;
  readonly #subject: FailureSubject;
  readonly #kinds = new Map<string, Kind>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    logger: Pick<Logger, 'warn'>,
    clock: Clock,
    subject: FailureSubject,
    stopped: AbortSignal,
  ) {
    this.#logger = logger;
    this.#clock = clock;
    this.#subject = subject;
    stopped.addEventListener('abort', () => {
      this.#isClosed = true;
      this.#flush();
    });
  }

  /** Passes the failure to `onError`, or logs it. Without a delivery, it is a failure of the worker. Never throws. */
  report<Delivery extends Attempt>(
    error: unknown,
    delivery: Delivery | undefined,
    onError: ((error: unknown, delivery?: Delivery) => void) | undefined,
  ): void {
    if (onError === undefined) return this.#add(error, delivery);
    // The callback may throw or reject, which must not end the worker that reported to it.
    new Promise((resolve) => resolve(onError(error, delivery))).catch((thrown: unknown) => {
      this.#add(error, delivery);
      if (thrown !== error) this.#add(thrown, delivery);
    });
  }

  #add(error: unknown, delivery?: Attempt): void {
    const { fields, messages } = this.#subject;
    const { path, offset, attempt } = delivery ?? {};
    const reason = describeFailure(error, loggedLengthMax);
    // A stopped worker has only the failures of its last handlers left, and its timer would keep the process running.
    if (!this.#isClosed && !this.#admit(path, reason)) return;
    if (delivery === undefined)
      return isolated(() =>
        this.#logger.warn(withKind('workerFailure', { ...fields, reason }), messages.worker),
      );
    const thrown = isReadable(error) ? { err: error } : { stack: stackOf(error) };
    isolated(() =>
      this.#logger.warn(
        withKind('workerFailure', { ...fields, reason, path, offset, attempt, ...thrown }),
        messages.handler,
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
            withKind('workerFailure', { ...this.#subject.fields, suppressed, ...example }),
            this.#subject.messages.suppressed,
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

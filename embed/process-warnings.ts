/** The logger of an embedded node that was given none: problems become process warnings, once per cause. Workers limit their own rate. */
import type { Clock, Timer } from '../common/clock.js';
import type { Logger } from '../common/logger.js';
import { kindOf } from '../common/logger.js';
import { printable } from '../common/printable.js';
import { systemClock } from '../common/system.js';
import { stackOf } from '../common/failure-text.js';

/** Nodes that are started together find each other sooner. */
const startMsUsual = 5000;

const causesMax = 1000;

export function processWarnings(clock: Clock = systemClock): Logger & { started(): void } {
  const causes = new Set<string>();
  const warn = (fields: object, message: string): void => {
    if (kindOf(fields) === 'workerFailure')
      return process.emitWarning(message, { type: 'LogLogWarning', detail: failureOf(fields) });
    const { code, log, machine, peer } = fields as Record<string, unknown>;
    const cause = JSON.stringify([message, code, log, machine, peer]);
    if (kindOf(fields) === 'routine' || causes.has(cause) || causes.size >= causesMax) return;
    causes.add(cause);
    process.emitWarning(message, { type: 'LogLogWarning', detail: detailOf(fields) });
  };
  let isExplained = false;
  const waits = new StartWaits(clock, (fields, message) => {
    if (kindOf(fields) === 'waiting') return warn(fields, message);
    // Nodes are started one after the other, so this is no warning. A silent wait would look like a hang.
    if (!isExplained) console.error('LogLog is %s (%s)', message, detailOf(fields));
    isExplained = true;
  });
  return {
    debug() {},
    info(fields, message) {
      const kind = kindOf(fields);
      if (kind === 'started') waits.end();
      if (kind === 'waiting' || kind === 'waitingForStart') waits.note(fields, message);
    },
    warn,
    error: warn,
    started: () => waits.end(),
  };
}

type Report = (fields: object, message: string) => void;

/** Reports the latest obstacle to the start once its kind has lasted. A host that restarts is silent for a moment. */
class StartWaits {
  readonly #clock: Clock;
  readonly #report: Report;
  #obstacle: Parameters<Report> | undefined;
  #timer: Timer | undefined;
  #hasEnded = false;

  constructor(clock: Clock, report: Report) {
    this.#clock = clock;
    this.#report = report;
  }

  note(fields: object, message: string): void {
    const previous = this.#obstacle?.[0];
    this.#obstacle = [fields, message];
    if (previous !== undefined && (this.#hasEnded || kindOf(previous) === kindOf(fields))) return;
    this.#timer?.cancel();
    this.#timer = this.#clock.after(
      startMsUsual,
      () => this.#obstacle && this.#report(...this.#obstacle),
    );
  }

  end(): void {
    this.#hasEnded = true;
    this.#timer?.cancel();
  }
}

/** `reason` describes `err`, which can be any value. Stack lines are indented, so that a message cannot forge a warning. */
function failureOf(fields: object): string {
  const { err, stack = stackOf(err), ...rest } = fields as { err?: unknown; stack?: string };
  const lines = stack?.split('\n').map((line) => `  ${printable(line)}`) ?? [];
  return [detailOf(rest), ...lines].join('\n');
}

function detailOf(fields: object): string | undefined {
  const parts = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => {
      const isText = typeof value === 'string' || value instanceof Error;
      return `${name}=${isText ? String(value) : JSON.stringify(value)}`;
    });
  return parts.length === 0 ? undefined : printable(parts.join(' '));
}

/** The logger of an embedded node that was given none: problems become process warnings, once per cause. Workers limit their own rate. */
import type { Logger } from '../common/logger.js';
import { kindOf } from '../common/logger.js';
import { printable } from '../common/printable.js';
import { systemClock } from '../common/system.js';
import { stackOf } from '../streams/workers/failure-text.js';

/** Nodes that are started together find each other sooner. */
const startMsUsual = 5000;

const causesMax = 1000;

export function processWarnings(): Logger & { started(): void } {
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
  let obstacle: [fields: object, message: string] | undefined;
  let timer: ReturnType<typeof systemClock.after> | undefined;
  return {
    debug() {},
    info(fields, message) {
      if (kindOf(fields) === 'started') timer?.cancel();
      if (kindOf(fields) !== 'waiting') return;
      obstacle = [fields, message];
      timer ??= systemClock.after(startMsUsual, () => obstacle && warn(...obstacle));
    },
    warn,
    error: warn,
    started: () => timer?.cancel(),
  };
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

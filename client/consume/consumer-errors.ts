/** Where the errors of a consumer go: to `onError`, or else to the client's logger or a process warning. */
import { FailureLog } from '../../common/failure-log.js';
import { printable } from '../../common/printable.js';
import type { Environment } from '../cluster/cluster-view.js';
import type { LogConsumeOptions, LogDelivery } from './consume-options.js';
import type { NamedCursor } from './cursor-commands.js';

/** Without a delivery, it is an error of the worker. Never throws. */
export type Report = (error: unknown, delivery?: LogDelivery) => void;

const messages = {
  worker: 'consumer failed',
  handler: 'consumer handler failed',
  suppressed: 'consumer failures were suppressed',
};

export function reporterFor(
  { clock, localLogger, logger = localLogger, emitWarning }: Environment,
  { name, log }: NamedCursor,
  { onError }: LogConsumeOptions,
  ended: AbortSignal,
): Report {
  const warn = (fields: object, message: string): void => {
    const { err: _err, stack: _stack, ...shown } = fields as Record<string, unknown>;
    emitWarning?.(`${message}: ${printable(JSON.stringify(shown))}`);
  };
  const subject = { fields: { cursor: name, log }, messages };
  const failures = new FailureLog(logger ?? { warn }, clock, subject, ended);
  return (error, delivery) => failures.report(error, delivery, onError);
}

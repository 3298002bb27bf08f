/** Where the errors of a consumer go: to `onError`, or else to the client's logger or a process warning. */
import { FailureLog } from '../../common/failure-log.js';
import { printable } from '../../common/printable.js';
import type { Environment } from '../cluster/cluster-view.js';
import type { ConsumerOptions } from './consume-options.js';
import type { NamedCursor } from './cursor-commands.js';
import type { Attempt } from './source.js';

/** Without a delivery, it is an error of the worker. Never throws. */
export type Report<Delivery> = (error: unknown, delivery?: Delivery) => void;

const messages = {
  worker: 'consumer failed',
  handler: 'consumer handler failed',
  suppressed: 'consumer failures were suppressed',
};

export function reporterFor<Delivery extends Attempt>(
  { clock, localLogger, logger = localLogger, emitWarning }: Environment,
  { name, log, feed }: NamedCursor,
  { onError }: ConsumerOptions<Delivery, unknown>,
  ended: AbortSignal,
): Report<Delivery> {
  const warn = (fields: object, message: string): void => {
    const { err: _err, stack: _stack, ...shown } = fields as Record<string, unknown>;
    emitWarning?.(`${message}: ${printable(JSON.stringify(shown))}`);
  };
  const subject = { fields: { cursor: name, log, feed }, messages };
  const failures = new FailureLog(logger ?? { warn }, clock, subject, ended);
  return (error, delivery) => failures.report(error, delivery, onError);
}

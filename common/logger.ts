/** A structured logger for nodes, clients and state machines. A pino logger satisfies this interface. */
export interface Logger {
  /** Logs details for diagnosis. */
  debug(fields: object, message: string): void;
  /** Logs a normal event, such as a change of the leader. */
  info(fields: object, message: string): void;
  /** Logs a problem that does not stop LogLog. */
  warn(fields: object, message: string): void;
  /** Logs a failure, such as one that stops a node. */
  error(fields: object, message: string): void;
}

export const quiet: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Classifies a message for the loggers of an embedded node, so that its wording can change freely.
 *
 * - `routine`: a warning that neither endangers data nor blocks progress, or that the application has asked for.
 * - `waiting`: the start cannot complete yet. `started`: it is complete.
 * - `waitingForStart`: like `waiting`, but only because other nodes have not been started yet.
 * - `workerFailure`: a failure in a consumer or consumer group, whose worker limits the rate of these messages.
 * - `unreadableArchive`: reads of the archive keep failing. The field `reason` has the last error.
 */
export type MessageKind =
  'routine' | 'waiting' | 'waitingForStart' | 'started' | 'workerFailure' | 'unreadableArchive';

/** The property is not enumerable, so that no logger prints it. Code that copies fields must pass the kind on. */
export function withKind(kind: MessageKind | undefined, fields: object): object {
  return kind === undefined
    ? fields
    : Object.defineProperty({ ...fields }, 'messageKind', { value: kind });
}

export function kindOf(fields: object): MessageKind | undefined {
  return (fields as { readonly messageKind?: MessageKind }).messageKind;
}

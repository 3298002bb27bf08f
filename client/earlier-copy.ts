/** A state machine depends on the internal interface of its client, so the two cannot come from different releases. */
import { LogLogError } from '../proto/errors.js';
import { packageVersion } from '../proto/generated.js';

/** Throws PROTOCOL_VERSION for the internal interface of a client that an earlier copy of the package has created. */
export function checkClientRelease(internals: object): void {
  if (!('replay' in internals)) throw refusal();
}

/** Throws PROTOCOL_VERSION for the read of a machine in an earlier copy, whose safeguards are options under symbol keys. */
export function checkReaderRelease(options: object): void {
  const keys = Object.getOwnPropertySymbols(options);
  if (keys.some((key) => key.description?.startsWith('@loglog/loglog '))) throw refusal();
}

function refusal(): LogLogError {
  const message =
    `this process has a copy of LogLog 0.12.0 or earlier and one of ${packageVersion}, which cannot share a client; ` +
    "find the earlier copy with 'npm ls @loglog/loglog', and upgrade it";
  return new LogLogError('PROTOCOL_VERSION', message);
}

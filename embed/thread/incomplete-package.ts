/** Errors of a worker thread whose code a bundler has omitted, or a deployment has removed. */
import { systemCodeOf } from '../../common/system-codes.js';
import { LogLogError } from '../../proto/errors.js';

const remedies =
  "in Next.js, set serverExternalPackages: ['@loglog/loglog']; " +
  'in webpack, add @loglog/loglog to externals; ' +
  'if a deployment has removed the package, reinstall it and restart';

export function isMissingModule(error: unknown): boolean {
  const code = systemCodeOf(error);
  return code === 'MODULE_NOT_FOUND' || code === 'ERR_MODULE_NOT_FOUND';
}

export function missingEntryPoint(program: string, cause: unknown): LogLogError {
  const message =
    `the worker thread's entry point is missing: ${program}; ` +
    `bundle @loglog/loglog/thread-main into this file, or start the node with thread: false; ${remedies}`;
  return new LogLogError('CONFIG_INVALID', message, { cause });
}

/** A bundler that copies the entry point as a plain file does not follow its imports. */
export function explainMissingModule(error: LogLogError): LogLogError {
  const { code, cause, outcome } = error;
  if (code !== 'INTERNAL' || !isMissingModule(cause)) return error;
  const [reason] = String(cause).split('\n');
  const message = `the worker thread cannot load a module (${reason}); ${remedies}`;
  return new LogLogError('CONFIG_INVALID', message, { cause, outcome });
}

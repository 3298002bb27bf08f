/** Keeps exceptions of the application's logger and event listeners out of the node. */
import type { Logger } from '../../common/logger.js';

/** Reports the first failure as a process warning, because the logger may be what has failed. */
export function isolated<Arguments extends unknown[]>(
  name: string,
  callback: (...args: Arguments) => unknown,
): (...args: Arguments) => void {
  let isReported = false;
  const report = (error: unknown): void => {
    if (isReported) return;
    isReported = true;
    const detail = error instanceof Error ? error.stack : undefined;
    process.emitWarning(`${name} threw an exception; the node continues`, {
      type: 'LogLogWarning',
      detail,
    });
  };
  return (...args) => {
    try {
      const result = callback(...args);
      if (result instanceof Promise) result.catch(report);
    } catch (error) {
      report(error);
    }
  };
}

export function isolatedLogger(logger: Logger): Logger {
  const at = (level: keyof Logger): Logger['info'] =>
    isolated(`logger.${level}`, (fields, message) => logger[level](fields, message));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** The logger of a worker thread, whose parent writes the records. */
import type { Logger } from '../../common/logger.js';

export interface LogRecord {
  readonly type: 'log';
  readonly level: keyof Logger;
  readonly fields: object;
  readonly message: string;
}

export function threadLogger(send: (record: LogRecord) => void): Logger {
  const at =
    (level: keyof Logger) =>
    (fields: object, message: string): void => {
      const plain = Object.entries(fields).map(([name, value]) => [name, withoutCause(value)]);
      send({ type: 'log', level, fields: Object.fromEntries(plain), message });
    };
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** The cause of an error may hold functions, which cannot be sent to another thread. */
function withoutCause(value: unknown): unknown {
  if (!(value instanceof Error)) return value;
  const { message, stack } = value;
  return Object.assign(new Error(message), { stack });
}

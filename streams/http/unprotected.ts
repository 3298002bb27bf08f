/** The warning that a production process serves its streams without access control. */
import type { Logger } from '../../common/logger.js';
import type { HttpContext } from './http-context.js';

const checked = new WeakSet<HttpContext>();

/** For streams on a client, which have no logger by default. */
const processWarning: Pick<Logger, 'warn'> = {
  warn: (_fields, message) => process.emitWarning(message, 'LogLogWarning'),
};

/** Warns at most once for each `Streams`, because `fetch` calls this for every request. */
export function warnIfUnprotected(context: HttpContext): void {
  if (context.authorize !== undefined || checked.has(context)) return;
  checked.add(context);
  if (process.env['NODE_ENV'] !== 'production') return;
  (context.logger ?? processWarning).warn(
    {},
    'HTTP streams allow every request; pass authorize to open or Streams.open, or authorize: () => true if your server checks access itself',
  );
}

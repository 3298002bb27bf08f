/**
 * Recognizes the size limit of an HTTP/2 proxy. To a proxy, a whole stream is one request. It answers with status 413, or
 * resets the stream if the node has already begun its reply.
 */
import type { Outcome } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';

/** Small entries and operations are packed up to this size, which passes the default limit of nginx (1 MiB). */
export const packedBytesMax = 1023 * 1024;

/** The message identifies the error, because nothing else reaches a process that is attached to a data directory. */
const cutMessage =
  'a proxy ended the stream; check its limits on the size and duration of requests';

/** `details` is the description that grpc-js gives of a call that failed on an intact connection. */
export function proxyErrorOf(
  details: string,
  outcome: Outcome,
  requestBytes: number | undefined,
): LogLogError | undefined {
  const isTooLarge = details === 'Received HTTP status code 413';
  if (requestBytes !== undefined)
    return isTooLarge ? tooLargeForProxy('request', requestBytes, 'none') : undefined;
  const isCut = isTooLarge || /^(Received RST_STREAM|Write error|Call cancelled)/.test(details);
  return isCut ? new LogLogError('UNAVAILABLE', cutMessage, { outcome }) : undefined;
}

export function isCutByProxy(error: LogLogError | undefined): boolean {
  return error?.message === cutMessage;
}

export function tooLargeForProxy(what: string, bytes: number, outcome: Outcome): LogLogError {
  const message =
    `a ${what} of ${bytes} bytes does not reach the node, probably because of a proxy's size limit; ` +
    "remove that limit, such as with 'client_max_body_size 0' in nginx";
  return new LogLogError('BATCH_TOO_LARGE', message, { outcome });
}

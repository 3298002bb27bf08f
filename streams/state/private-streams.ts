/**
 * The streams of the Socket.IO adapter hold the messages and sessions of all users. They are never served over HTTP or
 * delivered to consumer groups, and are listed only under their own prefix.
 */
import { canonicalName, isPlainName } from '../../common/stream-names.js';

export const socketIoPrefix = '__socket.io/';

export function isPrivate(path: string): boolean {
  return (isPlainName(path) ? path : canonicalName(path)).startsWith(socketIoPrefix);
}

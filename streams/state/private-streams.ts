/**
 * The streams of the Socket.IO adapter hold the messages and sessions of all users. They are never served over HTTP, and
 * are listed only under their own prefix.
 */
import { canonicalName, isPlainName } from '../../common/stream-names.js';
import { schedulesPrefix } from './groups.js';

/** Every version of the machine keeps ordinary consumer groups out of that prefix, and no schedule has this name. */
export const socketIoPrefix = `${schedulesPrefix}_socket.io/`;

export function isPrivate(path: string): boolean {
  return (isPlainName(path) ? path : canonicalName(path)).startsWith(socketIoPrefix);
}

/**
 * Name lookups and TCP handshakes keep a process alive even if their socket is unreferenced. While a host or the resolver
 * drops packets, the retries of several connections overlap without end. So a process that is trying to exit (see
 * keep-alive.ts) gets moments in which none is pending.
 */
import type { LookupAddress } from 'node:dns';
import dns from 'node:dns/promises';
import type { LookupFunction, Socket } from 'node:net';
import { callbackify } from 'node:util';
import { isExiting } from './keep-alive.js';
import { lockOfName, unansweredLock, withLookupLock } from './lookup-locks.js';
import { backgroundTimers, systemClock } from './system.js';

/** How long a lookup or a handshake may be pending before it counts as an obstacle to the exit. */
const pendingMsMax = 1000;

const unansweredMax = 1024;

const lookups = new Map<string, { readonly startMs: number; result: Promise<LookupAddress[]> }>();
/** The names whose last lookup has failed after more than `pendingMsMax`. */
const unanswered = new Set<string>();
const connecting = new Set<Socket>();

/**
 * A lookup cannot be cancelled, and occupies one of the two threads that the application's lookups need too. So concurrent
 * callers share one, a process has one per name, and all names that the resolver does not answer take turns.
 */
export function lookUpHost(host: string, hints = 0): Promise<LookupAddress[]> {
  const key = `${hints} ${host}`;
  const pending = lookups.get(key);
  if (pending !== undefined) return pending.result;
  const run = () => runLookup(host, hints);
  const result = withLookupLock(lockOfName(host), () =>
    unanswered.has(host) ? withLookupLock(unansweredLock, run) : run(),
  ).finally(() => lookups.delete(key));
  lookups.set(key, { startMs: systemClock.monotonicMs(), result });
  return result;
}

/** `lookUpHost` as the option `lookup`. A later attempt takes over a pending lookup, so a slow resolver still serves. */
export const sharedLookup: LookupFunction = (host, { all, hints }, callback) => {
  // The hints omit an address family that this host lacks. Its errors would hide that a peer refuses connections.
  callbackify(() => lookUpHost(host, hints))((error, found) => {
    if (error) callback(error, '');
    else callback(null, all ? found : (found[0]?.address ?? ''), found[0]?.family);
  });
};

async function runLookup(host: string, hints: number): Promise<LookupAddress[]> {
  const startMs = systemClock.monotonicMs();
  if (isExiting() && [...lookups.values()].some((other) => startMs - other.startMs > pendingMsMax))
    throw exitError();
  unanswered.delete(host);
  try {
    return await dns.lookup(host, { all: true, hints });
  } catch (error) {
    if (unanswered.size >= unansweredMax) unanswered.clear();
    if (systemClock.monotonicMs() - startMs > pendingMsMax) unanswered.add(host);
    throw error;
  }
}

/** Fails the socket if its TCP handshake delays the exit of the process. */
export function abortConnectAtExit(socket: Socket): void {
  if (connecting.size === 0) backgroundTimers.after(pendingMsMax, sweep);
  connecting.add(socket);
}

function sweep(): void {
  for (const socket of connecting) {
    if (socket.connecting && isExiting()) socket.destroy(exitError());
    if (!socket.connecting) connecting.delete(socket);
  }
  if (connecting.size > 0) backgroundTimers.after(pendingMsMax, sweep);
}

function exitError(): Error {
  return Object.assign(new Error('no reply while the process is shutting down'), {
    code: 'ECANCELED',
  });
}

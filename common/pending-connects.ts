/**
 * Name lookups and TCP handshakes keep a process alive even if their socket is unreferenced. While a host or the resolver
 * drops packets, the retries of several connections overlap without end. So a process that is trying to exit (see
 * keep-alive.ts) gets moments in which none is pending.
 */
import type { LookupAddress } from 'node:dns';
import dns from 'node:dns/promises';
import type { Socket } from 'node:net';
import { isExiting } from './keep-alive.js';
import { backgroundTimers, systemClock } from './system.js';

/** How long a lookup or a handshake may be pending before it counts as an obstacle to the exit. */
const pendingMsMax = 1000;

const lookups = new Map<string, { readonly startMs: number; result: Promise<LookupAddress[]> }>();
const connecting = new Set<Socket>();

/** Concurrent lookups of a name share one, because a lookup cannot be cancelled and occupies a thread of the pool. */
export function lookUpHost(host: string, hints = 0): Promise<LookupAddress[]> {
  const key = `${hints} ${host}`;
  const pending = lookups.get(key);
  if (pending !== undefined) return pending.result;
  const startMs = systemClock.monotonicMs();
  if (isExiting() && [...lookups.values()].some((other) => startMs - other.startMs > pendingMsMax))
    return Promise.reject(exitError());
  const result = dns.lookup(host, { all: true, hints }).finally(() => lookups.delete(key));
  lookups.set(key, { startMs, result });
  return result;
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

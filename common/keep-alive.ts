/**
 * What LogLog does to keep the process alive. Normally its timers, sockets and threads do. After a signal they are
 * released, so that the process can end as soon as the application has nothing left to do, and only calls in progress
 * keep it alive. embed/idle-process.ts decides when.
 */
import { sharedAcrossCopies } from '../proto/copies.js';

export interface Handle {
  ref(): unknown;
  unref(): unknown;
}

/** Returns a promise that settles like the call. */
export type CallWatcher = <Result>(call: Promise<Result>) => Promise<Result>;

interface State {
  readonly handles: Set<Handle>;
  isReleased: boolean;
  watcher: CallWatcher | undefined;
}

const state = sharedAcrossCopies<State>('keep-alive', () => ({
  handles: new Set(),
  isReleased: false,
  watcher: undefined,
}));

/** The handle must be referenced, and be removed when it is closed. */
export function addHandle(handle: Handle): void {
  state.handles.add(handle);
  if (state.isReleased) handle.unref();
}

export function removeHandle(handle: Handle): void {
  state.handles.delete(handle);
}

/** Adds a socket, server, port or thread until it emits `event`. */
export function addEmitter(
  handle: Handle & { once(event: string, listener: () => void): unknown },
  event = 'close',
): void {
  // HTTP/2 references its socket for each call, and a port for each listener.
  const ref = handle.ref.bind(handle);
  handle.ref = () => (state.isReleased ? handle : ref());
  addHandle(handle);
  handle.once(event, () => removeHandle(handle));
}

export function setReleased(isReleased: boolean): void {
  if (state.isReleased === isReleased) return;
  state.isReleased = isReleased;
  for (const handle of state.handles) handle[isReleased ? 'unref' : 'ref']();
}

export function watchCalls(watcher: CallWatcher | undefined): void {
  state.watcher = watcher;
}

/** The fields of a client's environment that tell whose client it is. */
interface Origin {
  readonly localNode?: string | undefined;
  readonly localRelay?: object | undefined;
}

/** False before a signal, and for the machines of a node in this thread, which also work for other processes. */
export function areCallsWatched({ localNode, localRelay }: Origin = {}): boolean {
  return state.watcher !== undefined && (localNode === undefined || localRelay !== undefined);
}

/** Marks a call that the application waits for. A long poll is none, because it is repeated without end. */
export function keepingAlive<Result>(call: Promise<Result>, origin?: Origin): Promise<Result> {
  return state.watcher !== undefined && areCallsWatched(origin) ? state.watcher(call) : call;
}

/**
 * Node.js aborts the process if an HTTP/2 request arrives in a worker thread that is being terminated, as `process.exit`
 * does (nodejs/node#38418). The thread of a node therefore closes the connections of its clients first, and its parent waits.
 */
import type { Socket } from 'node:net';
import type { Worker } from 'node:worker_threads';
import { parentPort, workerData } from 'node:worker_threads';

export const exitNotice = 'exiting';

/** A busy thread first handles the requests that it has read. One that its disk blocks never answers. */
const waitMsMax = 5000;

/** In the parent, each thread with the shared flag that is 1 while it may have such connections. */
const threads = new Map<Worker, Int32Array>();

/** In the thread, the accepted connections; null once the exit has begun. */
let sockets: Set<Socket> | null | undefined;

/** For the parent. `hasClients` is the field of that name in the thread's task. */
export function notifyAtExit(worker: Worker, hasClients: Int32Array): void {
  if (threads.size === 0) process.prependListener('exit', notifyThreads);
  threads.set(worker, hasClients);
  worker.once('exit', () => {
    if (threads.delete(worker) && threads.size === 0) process.off('exit', notifyThreads);
  });
}

function notifyThreads(): void {
  const serving = [...threads].filter(([, hasClients]) => Atomics.load(hasClients, 0) === 1);
  for (const [worker] of serving) worker.postMessage(exitNotice);
  for (const [, hasClients] of serving) Atomics.wait(hasClients, 0, 1, waitMsMax);
}

/** For a server. It does nothing outside the thread of a node. */
export function destroyAtExit(socket: Socket): void {
  const data = workerData as { loglogTask?: { hasClients?: Int32Array } } | null | undefined;
  const hasClients = data?.loglogTask?.hasClients;
  if (hasClients === undefined) return;
  if (sockets === null) return void socket.destroy();
  if (sockets === undefined) listenForExit(hasClients);
  (sockets ??= new Set()).add(socket);
  socket.once('close', () => sockets?.delete(socket));
}

function listenForExit(hasClients: Int32Array): void {
  const destroyAll = (): void => {
    for (const socket of sockets ?? []) socket.destroy();
    sockets = null;
    Atomics.store(hasClients, 0, 0);
    Atomics.notify(hasClients, 0);
  };
  Atomics.store(hasClients, 0, 1);
  parentPort?.on('message', (message) => message === exitNotice && destroyAll());
  // A thread emits this only when it ends itself, as after an uncaught exception.
  process.on('exit', destroyAll);
}

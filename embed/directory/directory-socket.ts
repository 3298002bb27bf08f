/**
 * Where the owner of a data directory listens: the socket file `socket` in the directory, which every container that
 * shares the volume can reach. Only the holder of the directory's lock creates or removes it. For Windows, see
 * named-pipe.ts.
 */
import { once } from 'node:events';
import { chmod, chown, lstat, rename, rm, stat } from 'node:fs/promises';
import type { Server, Socket } from 'node:net';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { withShortPath } from '../../server/disk/socket-file-lock.js';
import { connectToPipe, listenOnPipe } from './named-pipe.js';

export const socketName = 'socket';

/** The socket gets its permissions under this name. */
const unfinishedName = 'socket.unfinished';

export interface DirectoryListener {
  /** Listens again if a cleanup job has deleted the socket. Never rejects. */
  repair(): Promise<void>;
  /** Accepted connections stay open. The file stays too, and tells commands that a takeover may be under way. */
  close(): Promise<void>;
  /** Follows `close`. */
  remove(): Promise<void>;
}

/** Rejects with the error of the operating system if no owner listens, or access is denied. */
export function connectToOwner(directory: string): Promise<Socket> {
  if (process.platform === 'win32') return connectToPipe(join(directory, socketName));
  return withShortPath(directory, async (short) => {
    const socket = connect(join(short, socketName));
    await once(socket, 'connect');
    return socket;
  });
}

export async function listenInDirectory(
  directory: string,
  onSocket: (socket: Socket) => void,
): Promise<DirectoryListener> {
  const path = join(directory, socketName);
  const listen = (): Promise<Server> =>
    process.platform === 'win32' ? listenOnPipe(path, onSocket) : listenOnFile(directory, onSocket);
  let server = await listen();
  let isClosed = false;
  let repairing: Promise<void> | undefined;
  const repair = async (): Promise<void> => {
    if (isClosed || (await lstat(path).catch(() => undefined)) !== undefined) return;
    // After a deletion of the whole directory, the path may belong to another one.
    await stat(join(directory, 'identity'));
    server.close();
    server = await listen();
  };
  return {
    repair: () =>
      (repairing ??= repair()
        .catch(() => undefined)
        .finally(() => (repairing = undefined))),
    async close() {
      if (isClosed) return;
      isClosed = true;
      await repairing;
      server.close();
    },
    remove: () => rm(path).catch(() => undefined),
  };
}

async function listenOnFile(
  directory: string,
  onSocket: (socket: Socket) => void,
): Promise<Server> {
  const [unfinished, path] = [join(directory, unfinishedName), join(directory, socketName)];
  const existing = await lstat(path).catch(() => undefined);
  // A copy of the directory may have an empty file in place of the socket.
  if (existing !== undefined && !existing.isSocket() && existing.size > 0)
    throw new Error(`${path} is not a socket; move it`);
  const server = createServer(onSocket);
  await rm(unfinished, { force: true });
  await withShortPath(directory, (short) =>
    // Workers of node:cluster would otherwise listen through their primary.
    once(server.listen({ path: join(short, unfinishedName), exclusive: true }), 'listening'),
  );
  // A failed accept, for example with EMFILE, affects only that connection.
  server.on('error', () => undefined);
  try {
    await restrict(unfinished, join(directory, 'identity'));
    await rename(unfinished, path);
    return server;
  } catch (error) {
    server.close();
    throw error;
  }
}

/**
 * Connecting needs the permission to write. The socket gives it only to those who can read and write the node's files. In
 * a new directory, the umask has the same effect on both.
 */
async function restrict(socket: string, file: string): Promise<void> {
  const model = await stat(file).catch(() => undefined);
  if (model === undefined) return;
  await chown(socket, model.uid, model.gid)
    .catch(() => chown(socket, -1, model.gid))
    .catch(() => undefined);
  const { gid } = await lstat(socket);
  const granted = (bits: number): number => ((model.mode & bits) === bits ? bits : 0);
  await chmod(socket, 0o600 | (gid === model.gid ? granted(0o060) : 0) | granted(0o006));
}

/**
 * Where the owner of a data directory listens: the socket file `socket` in the directory, which every container that
 * shares the volume can reach. Only the holder of the directory's lock creates or removes it. For Windows, see
 * named-pipe.ts.
 */
import { once } from 'node:events';
import { chmod, chown, lchown, lstat, rename, rm, stat } from 'node:fs/promises';
import type { Server, Socket } from 'node:net';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { ownerFor } from '../../common/file-owner.js';
import { addEmitter } from '../../common/keep-alive.js';
import { withShortPath } from '../../server/disk/socket-file-lock.js';
import { connectToPipe, listenOnPipe } from './named-pipe.js';

export const socketName = 'socket';

/** The socket gets its permissions under this name. */
const unfinishedName = 'socket.unfinished';

export interface DirectoryListener {
  /** Creates the socket, unless it exists or the listener is closed. */
  ensure(): Promise<void>;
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

/** `locate` returns the path to use for the directory, and throws once that is lost. */
export function listenInDirectory(
  directory: string,
  locate: () => string,
  onSocket: (socket: Socket) => void,
): DirectoryListener {
  let server: Server | undefined;
  /** Unique for as long as the server listens. */
  let socketId: string | undefined;
  let isClosed = false;
  let ensuring: Promise<void> | undefined;
  const pathNow = (): string => join(locate(), socketName);
  const ensure = async (): Promise<void> => {
    if (isClosed || (server !== undefined && (await lstat(pathNow()).catch(() => false)))) return;
    server?.close();
    server = undefined;
    socketId = undefined;
    if (process.platform === 'win32') server = await listenOnPipe(pathNow(), onSocket);
    else ({ server, socketId } = await listenOnFile(locate(), onSocket));
  };
  /** A socket that was recreated while the directory was being emptied lies among the files that replaced ours. */
  const removeIfStranded = async (): Promise<void> => {
    try {
      locate();
    } catch {
      const path = join(directory, socketName);
      if ((await fileIdOf(path)) === socketId) await rm(path);
    }
  };
  return {
    ensure: () => (ensuring ??= ensure().finally(() => (ensuring = undefined))),
    async close() {
      if (isClosed) return;
      isClosed = true;
      await ensuring?.catch(() => undefined);
      await removeIfStranded().catch(() => undefined);
      server?.close();
    },
    remove: () =>
      Promise.resolve()
        .then(() => rm(pathNow()))
        .catch(() => undefined),
  };
}

async function fileIdOf(path: string): Promise<string> {
  const { dev, ino } = await lstat(path, { bigint: true });
  return `${dev}:${ino}`;
}

async function listenOnFile(
  directory: string,
  onSocket: (socket: Socket) => void,
): Promise<{ server: Server; socketId: string }> {
  const [unfinished, path] = [join(directory, unfinishedName), join(directory, socketName)];
  const existing = await lstat(path).catch(() => undefined);
  // A copy of the directory may have an empty file in place of the socket.
  if (existing !== undefined && !existing.isSocket() && existing.size > 0)
    throw new Error(`${path} is not a socket; move it`);
  const server = createServer(onSocket);
  await rm(unfinished, { force: true });
  const listen = (): Promise<unknown> =>
    withShortPath(directory, (short) =>
      // Workers of node:cluster would otherwise listen through their primary.
      once(server.listen({ path: join(short, unfinishedName), exclusive: true }), 'listening'),
    );
  await listen().catch(async (error: unknown) => {
    if (existing === undefined) throw error;
    // The socket of a killed owner holds an inode, and would make other processes suspect another host.
    await rm(path);
    await listen();
  });
  // A failed accept, for example with EMFILE, affects only that connection.
  server.on('error', () => undefined);
  try {
    await restrict(unfinished, join(directory, 'identity'));
    const socketId = await fileIdOf(unfinished);
    await rename(unfinished, path);
    addEmitter(server);
    return { server, socketId };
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
  if (model === undefined) {
    const owner = ownerFor(dirname(file));
    return owner && lchown(socket, owner.uid, owner.gid).catch(() => undefined);
  }
  await chown(socket, model.uid, model.gid)
    .catch(() => chown(socket, -1, model.gid))
    .catch(() => undefined);
  const { gid } = await lstat(socket);
  const granted = (bits: number): number => ((model.mode & bits) === bits ? bits : 0);
  await chmod(socket, 0o600 | (gid === model.gid ? granted(0o060) : 0) | granted(0o006));
}

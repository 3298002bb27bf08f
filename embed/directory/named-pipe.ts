/**
 * The owner's socket on Windows. A named pipe is outside the file system: any user can list its name, and can take that
 * name after the owner has died. So a file in the data directory holds the name and two secrets, with which each side
 * proves that it can read the directory.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { readFile, rm, writeFile } from 'node:fs/promises';
import type { Server, Socket } from 'node:net';
import { connect, createServer } from 'node:net';
import { addEmitter } from '../../common/keep-alive.js';

const secretBytes = 32;
const handshakeMsMax = 10_000;

/** The file has the three values in hexadecimal, separated by spaces. */
function partsOf(text: string): { pipe: string; ofProcess: Buffer; ofOwner: Buffer } {
  const [, name, ofProcess = '', ofOwner = ''] = /^(\w{64}) (\w{64}) (\w{64})$/.exec(text) ?? [];
  if (name === undefined) throw new Error('the file socket does not name a pipe');
  return {
    pipe: `\\\\.\\pipe\\loglog-${name}`,
    ofProcess: Buffer.from(ofProcess, 'hex'),
    ofOwner: Buffer.from(ofOwner, 'hex'),
  };
}

export async function listenOnPipe(
  file: string,
  onSocket: (socket: Socket) => void,
): Promise<Server> {
  const text = Array.from({ length: 3 }, () => randomBytes(secretBytes).toString('hex')).join(' ');
  const { pipe, ofProcess, ofOwner } = partsOf(text);
  const server = createServer((socket) => {
    void presents(socket, ofProcess).then((isTrusted) => {
      if (!isTrusted) return;
      socket.write(ofOwner);
      onSocket(socket);
    });
  });
  await once(server.listen({ path: pipe, exclusive: true }), 'listening');
  server.on('error', () => undefined);
  try {
    await rm(file, { force: true });
    await writeFile(file, text);
    addEmitter(server);
    return server;
  } catch (error) {
    server.close();
    throw error;
  }
}

export async function connectToPipe(file: string): Promise<Socket> {
  const { pipe, ofProcess, ofOwner } = partsOf(await readFile(file, 'latin1'));
  const socket = connect(pipe);
  await once(socket, 'connect');
  socket.write(ofProcess);
  if (await presents(socket, ofOwner)) return socket;
  throw new Error('the pipe does not belong to the owner of the directory');
}

/** Reads the first bytes, and destroys the socket unless they are the secret. */
export function presents(socket: Socket, secret: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    const onReadable = (): void => {
      const bytes = socket.read(secret.length) as Buffer | null;
      if (bytes === null) return;
      socket.off('readable', onReadable).setTimeout(0);
      if (bytes.length === secret.length && timingSafeEqual(bytes, secret)) resolve(true);
      else socket.destroy();
    };
    socket.setTimeout(handshakeMsMax, () => socket.destroy());
    socket.on('error', () => socket.destroy()).once('close', () => resolve(false));
    socket.on('readable', onReadable);
  });
}

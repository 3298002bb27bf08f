/**
 * Ports for servers that a test starts later, or restarts. A port that is merely free could meanwhile be chosen by a test
 * in another process. So each block of ports is reserved until this process exits, by binding its first number for UDP.
 */
import { randomInt } from 'node:crypto';
import type { Socket } from 'node:dgram';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { clientPorts, firstPortInUse, localHost } from '../../cli/serve/local-cluster.js';

/** The distance between the client ports of a local cluster's nodes. */
const blockPorts = 10;

/** Above port 10080, which `fetch` refuses, and below the range that operating systems use for outgoing connections. */
const blockMin = 1010;
const blockMax = 3200;
const attemptsMax = 1000;

/** Reserves `count` consecutive blocks, one for each node, and returns the first port. */
export async function freeBasePort(
  count: number,
  chooseBlock = (): number => randomInt(blockMin, blockMax),
): Promise<number> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const base = chooseBlock() * blockPorts;
    const sockets = await Promise.all(clientPorts(base, count).map(reserve));
    const isReserved = !sockets.includes(undefined);
    if (isReserved && (await firstPortInUse(base, count)) === undefined) return base;
    for (const socket of sockets) socket?.close();
  }
  throw new Error(`no free ports found on ${localHost}`);
}

async function reserve(port: number): Promise<Socket | undefined> {
  const socket = createSocket('udp4').bind({ port, address: localHost, exclusive: true });
  try {
    await once(socket, 'listening');
    return socket.unref();
  } catch {
    socket.close();
    return undefined;
  }
}

/**
 * Forwards a free port to each loopback port in its arguments, and sends the free ports to its parent. Data is delayed by a
 * timer of 1 ms in each direction. Unlike netem, this needs neither root nor a kernel module.
 */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { connect, createServer } from 'node:net';

const delayMs = 1;
const host = '127.0.0.1';

function forward(from: Socket, to: Socket): void {
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), delayMs));
  from.on('close', () => setTimeout(() => to.end(), delayMs));
  from.on('error', () => undefined);
}

async function listenFor(port: number): Promise<number> {
  const server = createServer({ noDelay: true }, (incoming) => {
    const outgoing = connect({ host, port, noDelay: true });
    forward(incoming, outgoing);
    forward(outgoing, incoming);
  });
  await once(server.listen(0, host), 'listening');
  return (server.address() as AddressInfo).port;
}

process.once('disconnect', () => process.exit());
process.send?.(await Promise.all(process.argv.slice(2).map(Number).map(listenFor)));

/** A Socket.IO application for processes.slow.ts. Its argument has the options of `open`, and it prints its port. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Server } from 'socket.io';
import type { OpenOptions } from '../../../index.js';
import { open } from '../../../index.js';
import { createAdapter } from '../../../streams/socket-io/index.js';

type Ack = (value: unknown) => void;

const loglog = await open(JSON.parse(process.argv[2] ?? '') as OpenOptions);
const http = createServer();
const io = new Server(http, { connectionStateRecovery: {} });
io.adapter(await createAdapter(loglog));

let isCounting = false;

async function count(name: string, ack: Ack): Promise<void> {
  let next = 0;
  for (isCounting = true; isCounting; await sleep(5)) io.to('news').emit(name, next++);
  ack(next);
}

io.on('connection', (socket) => {
  if (!socket.recovered) {
    socket.data = { since: process.pid };
    void socket.join('news');
    socket.emit('hello');
  }
  socket.on('count', (name: string, ack: Ack) => void count(name, ack));
  socket.on('stop', () => void (isCounting = false));
  socket.on('data', (ack: Ack) => ack(socket.data));
  socket.on('role', (ack: Ack) => void loglog.node?.status().then(({ role }) => ack(role)));
  socket.on('fetch', (ack: Ack) => {
    const fetched = io.timeout(30_000).fetchSockets();
    void fetched.then((sockets) => ack(sockets.length));
  });
  socket.on('close', (first: 'io' | 'loglog') => {
    io.emit('farewell', first);
    void (first === 'io' ? io.close().then(loglog.close) : loglog.close().then(() => io.close()));
  });
});

http.listen(0, '127.0.0.1', () => console.log((http.address() as AddressInfo).port));

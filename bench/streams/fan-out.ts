/** Appends one entry at a time, and times its arrival at each of many SSE readers. They use raw sockets, which cost least. */
import type { Socket } from 'node:net';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Latencies } from '../../cli/commands/bench/measurement.js';
import { deferred } from '../../common/call-scope.js';
import type { Load, Measured } from '../contender.js';
import type { HttpAppender } from './http-appender.js';
import { labelOf } from './http-appender.js';

/** Lets the readers and servers become idle between two appends. */
const pauseMs = 20;

/** A server's backlog of connections may be short. */
const connectingMax = 50;

/** Shared by all sockets: each read is examined before the next one begins. */
const readBuffer = Buffer.allocUnsafe(64 * 2 ** 10);

/** The readers are spread over the nodes, and follow redirects. */
export function fanOutLoad(roots: readonly string[], appender: HttpAppender, count: number): Load {
  const sockets = new Set<Socket>();
  let onText: (text: string) => void = () => undefined;
  const read = (url: URL): Promise<void> =>
    new Promise((resolve, reject) => {
      const callback = (bytes: number): boolean => {
        const text = readBuffer.toString('latin1', 0, bytes);
        if (text.startsWith('HTTP/1.1 307')) {
          socket.destroy();
          resolve(read(new URL(/^location: *(\S+)/im.exec(text)?.[1] ?? '', url)));
        } else if (text.includes('upToDate')) resolve();
        onText(text);
        return true;
      };
      const onread = { buffer: readBuffer, callback };
      const socket = connect({ host: url.hostname, port: Number(url.port), onread });
      sockets.add(socket.on('error', reject));
      socket.write(`GET ${url.pathname}${url.search} HTTP/1.1\r\nHost: ${url.host}\r\n\r\n`);
    });
  const deliver = async (latencies?: Latencies): Promise<void> => {
    const [label, calledMs] = [labelOf(appender.acknowledged), performance.now()];
    const arrived = deferred<void>();
    let missing = count;
    onText = (text) => {
      if (!text.includes(`data:${label}`)) return;
      latencies?.record(performance.now() - calledMs);
      if ((missing -= 1) === 0) arrived.resolve();
    };
    await Promise.all([appender.append(), arrived.promise]);
    await sleep(pauseMs);
  };
  return {
    // Servers end a connection after a minute, so each turn has its own.
    async turn(seconds): Promise<Measured> {
      const urlOf = (index: number): URL =>
        new URL(`${appender.url.pathname}?offset=now&live=sse`, roots[index % roots.length]);
      try {
        for (let first = 0; first < count; first += connectingMax) {
          const length = Math.min(connectingMax, count - first);
          await Promise.all(Array.from({ length }, (_, index) => read(urlOf(first + index))));
        }
        await deliver();
        const [latencies, startMs] = [new Latencies(), performance.now()];
        let entries = 0;
        for (; performance.now() < startMs + 1000 * seconds; entries += 1) await deliver(latencies);
        const elapsedMs = performance.now() - startMs;
        return { entries, seconds: elapsedMs / 1000, latencyMs: latencies.summary };
      } finally {
        for (const socket of sockets) socket.destroy();
        sockets.clear();
      }
    },
  };
}

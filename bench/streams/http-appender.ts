/**
 * Appends numbered entries to one stream over one HTTP/1.1 connection. It writes a prebuilt request
 * to a raw socket, because `node:http` costs about as much CPU time as the servers under test.
 */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

export const contentType = 'text/plain';

const sequenceDigits = 10;
const attemptsMax = 200;
const retryMs = 20;

/** Text that does not compress: repeated characters would hide the cost of a compressing store. */
const noise = Buffer.from(randomBytes(3 * 2 ** 18).toString('base64'));

/** Shared by all connections: each read is decoded before the next one begins. */
const readBuffer = Buffer.allocUnsafe(64 * 2 ** 10);

export function labelOf(sequence: number): string {
  return String(sequence).padStart(sequenceDigits, '0');
}

export function entryOf(sequence: number, entryBytes: number): Buffer {
  const entry = Buffer.alloc(entryBytes, noise);
  entry.write(labelOf(sequence), 'latin1');
  return entry;
}

export class HttpAppender {
  readonly entryBytes: number;
  /** The target of the latest redirect, if there was one. */
  url: URL;
  /** The number of acknowledged entries, and so the sequence number of the next. */
  acknowledged = 0;
  /** Entries that were sent again after a 503, and may therefore be stored more than once. */
  readonly retried = new Set<number>();
  #socket: Socket | undefined;
  #request = Buffer.alloc(0);
  #received = '';
  #pending: { resolve(response: string): void; reject(error: Error): void } | undefined;

  constructor(url: URL, entryBytes: number) {
    this.url = url;
    this.entryBytes = entryBytes;
  }

  /** Calls must not overlap. */
  async append(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const response = await this.#exchange();
      const status = response.slice(9, 12);
      if (status === '204' || status === '200') {
        this.acknowledged += 1;
        if (/^(transfer-encoding:|connection: *close)/im.test(response)) this.close();
        return;
      }
      this.close();
      if (attempt === attemptsMax || !['307', '429', '503'].includes(status)) {
        throw new Error(`POST ${this.url.href} failed: ${response}`);
      }
      if (status === '307') {
        this.url = new URL(/^location: *(\S+)/im.exec(response)?.[1] ?? '', this.url);
      }
      if (status === '503') this.retried.add(this.acknowledged);
      if (attempt > 1) await sleep(retryMs);
    }
  }

  close(): void {
    this.#socket?.destroy();
    this.#socket = undefined;
    this.#received = '';
  }

  #exchange(): Promise<string> {
    this.#socket ??= this.#connect();
    const request = this.#request;
    request.write(labelOf(this.acknowledged), request.length - this.entryBytes, 'latin1');
    this.#socket.write(request);
    return new Promise((resolve, reject) => (this.#pending = { resolve, reject }));
  }

  #connect(): Socket {
    const { host, hostname, port, pathname, search } = this.url;
    const head = [
      `POST ${pathname}${search} HTTP/1.1`,
      `Host: ${host}`,
      `Content-Type: ${contentType}`,
      `Content-Length: ${this.entryBytes}`,
      '\r\n',
    ].join('\r\n');
    this.#request = Buffer.concat([Buffer.from(head), entryOf(0, this.entryBytes)]);
    const callback = (bytes: number): boolean => {
      this.#receive(readBuffer.toString('latin1', 0, bytes));
      return true;
    };
    const socket = connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: port === '' ? 80 : Number(port),
      noDelay: true,
      onread: { buffer: readBuffer, callback },
    });
    const fail = (cause?: Error): void => {
      if (this.#socket !== socket) return;
      this.close();
      this.#pending?.reject(new Error(`the connection to ${host} was lost`, { cause }));
    };
    return socket.on('error', fail).on('end', fail);
  }

  /** A chunked body is not awaited: `append` closes such a connection. */
  #receive(text: string): void {
    const received = (this.#received += text);
    const headEnd = received.indexOf('\r\n\r\n');
    if (headEnd === -1) return;
    const bodyBytes = Number(/\ncontent-length: *(\d+)/i.exec(received)?.[1] ?? 0);
    if (received.length < headEnd + 4 + bodyBytes) return;
    this.#received = '';
    this.#pending?.resolve(received);
  }
}

/** An HTTP proxy that injects faults between LogLog and an S3 server. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, request as send } from 'node:http';
import { buffer } from 'node:stream/consumers';
import type { Test } from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { listen } from '../../common/listen.js';
import { quiet } from '../../common/logger.js';

export type S3Fault =
  | 'unavailable'
  | 'hang'
  | 'lostReply'
  | 'cutReply'
  | 'stalledReply'
  | 'corruptUpload'
  | 'corruptDownload'
  | 'webPage';

export class S3Proxy {
  /** Chooses the fault of each request. */
  fault: (request: IncomingMessage) => S3Fault | undefined = () => undefined;
  /** The method and path of every request. */
  readonly requests: string[] = [];
  endpoint = '';
  readonly #target: URL;

  static async start(t: Pick<Test, 'teardown'>, target: string): Promise<S3Proxy> {
    const proxy = new S3Proxy(target);
    const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
      proxy.#handle(request, response).catch(() => response.destroy());
    });
    proxy.endpoint = `http://${await listen(server, { host: localHost, port: 0 }, quiet)}`;
    t.teardown(() => server.close().closeAllConnections());
    return proxy;
  }

  private constructor(target: string) {
    this.#target = new URL(target);
  }

  /** The next requests get these faults, and later ones none. */
  failNext(...faults: S3Fault[]): void {
    this.fault = () => faults.shift();
  }

  heal(): void {
    this.failNext();
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { method, url: path = '', headers } = request;
    this.requests.push(`${method} ${path}`);
    const fault = this.fault(request);
    if (fault === 'hang') return undefined;
    const upload = await buffer(request);
    if (fault === 'webPage') return response.end('<html><body>Welcome</body></html>');
    if (fault === 'unavailable') {
      // Error messages of real servers also quote parts of the request.
      const message = `<Message>${headers.authorization}</Message>`;
      return response.writeHead(503).end(`<Error><Code>SlowDown</Code>${message}</Error>`);
    }
    if (fault === 'corruptUpload') flipBit(upload);
    const forwarded = send(this.#target, { method, path, headers, agent: false }).end(upload);
    forwarded.on('error', () => response.destroy());
    const [reply] = (await once(forwarded, 'response')) as [IncomingMessage];
    const body = await buffer(reply);
    if (fault === 'lostReply') return response.destroy();
    const isObject = method === 'GET' && reply.headers.etag !== undefined;
    if (fault === 'corruptDownload' && isObject) flipBit(body);
    response.writeHead(reply.statusCode ?? 502, reply.headers);
    if (fault === 'stalledReply') return response.write(body.subarray(0, body.length >> 1));
    if (fault !== 'cutReply') return response.end(body);
    return response.write(body.subarray(0, body.length >> 1), () => response.destroy());
  }
}

export function flipBit(bytes: Buffer, at: number = bytes.length >> 1): void {
  if (bytes.length > 0) bytes[at] = bytes.readUInt8(at) ^ 1;
}

/** Requests to streams over one HTTP/2 connection with a client certificate. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';
import { readCertificates } from '../../common/certificates.js';
import type { CertificateFiles } from '../support/certificates.js';

/** Resolves when the response headers arrive. */
export type Http2Call = (
  method: string,
  path: string,
  headers?: Record<string, string>,
  body?: string,
) => Promise<{ status: number; body: Promise<string> }>;

/** `base` is the URL of the streams, with a trailing slash. */
export function connectHttp2(
  t: Pick<Test, 'teardown'>,
  base: string,
  tls: CertificateFiles,
): Http2Call {
  const { origin, pathname } = new URL(base);
  const session = connect(origin, readCertificates(tls));
  t.teardown(() => session.destroy());
  return async (method, path, headers = {}, body) => {
    const request = session.request({ ':method': method, ':path': pathname + path, ...headers });
    const [response] = await once(request.end(body), 'response');
    return { status: Number(response[':status']), body: text(request) };
  };
}

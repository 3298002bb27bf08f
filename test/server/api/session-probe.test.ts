/** The probe relies on a private field of Node.js; this fails when that changes. */
import { once } from 'node:events';
import { createSecureServer, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import t from 'tap';
import { readCertificates } from '../../../common/certificates.js';
import { SessionProbe } from '../../../server/api/session-probe.js';
import { TestAuthority } from '../../support/certificates.js';
import { until } from '../../support/embedded-cluster.js';
import {
  callHeaders,
  endHeaders,
  frame,
  preface,
  rawSocket,
  settings,
  uint32,
} from './raw-http2.js';

for (const isSecure of [false, true]) {
  t.test(`a stalled reader is not taken for a terminated session (TLS: ${isSecure})`, async (t) => {
    const files = readCertificates(await (await TestAuthority.create(t)).nodes('n1'));
    const server = isSecure ? createSecureServer(files) : createServer();
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const accepted = Promise.all([
      once(server, isSecure ? 'secureConnection' : 'connection'),
      once(server, 'stream'),
    ]);
    const socket = rawSocket(`127.0.0.1:${(server.address() as AddressInfo).port}`);
    const client = isSecure
      ? connect({
          socket,
          ca: files.ca,
          ALPNProtocols: ['h2'],
          checkServerIdentity: () => undefined,
        })
      : socket;
    const largeWindows = [settings([4, 2 ** 30]), frame('windowUpdate', 0, 0, uint32(2 ** 30))];
    client
      .on('error', () => undefined)
      .write(
        Buffer.concat([
          preface,
          ...largeWindows,
          frame('headers', endHeaders, 1, callHeaders('/')),
        ]),
      );
    const [[served], [stream]] = await accepted;
    const { session } = stream.on('error', () => undefined);
    const probe = new SessionProbe(served);
    const written = new Promise((resolve) => stream.write(Buffer.alloc(2 ** 25), resolve));
    for (let i = 0; i < 6; i += 1) t.notOk(probe.isTerminated(await sleep(20, session)));
    client.resume();
    await written;
    client.write(Buffer.alloc(200, 255));
    await once(client, 'data');
    await t.resolves(until('termination', () => session.destroyed || probe.isTerminated(session)));
    for (const each of [session, served, client]) each.destroy();
    server.close();
  });
}

/** JWT verification against a JWKS endpoint. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { WebTokens } from '../../../server/access/web-tokens.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { audience, issuer, TestIssuer } from './access-fixture.js';

t.test('endpoint failures, clock skew and key rotation do not lock clients out', async (t) => {
  const create = async () => TestIssuer.create(await temporaryDirectory(t));
  const [first, second, unknown] = [await create(), await create(), await create()];
  const keys = [first, second].flatMap(
    ({ keysFile }) => JSON.parse(readFileSync(keysFile, 'utf8')).keys,
  );
  let reply = { status: 503, body: '' };
  const server = createServer((_, response) => response.writeHead(reply.status).end(reply.body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const tokens = new WebTokens({ issuer, audience, keys: url }, systemClock, quiet);
  const verify = async (signer: TestIssuer, claims = {}) =>
    tokens.verify(await signer.sign('app', claims));

  for (reply of [reply, { status: 200, body: '<html>' }, { status: 200, body: '{}' }]) {
    await t.rejects(verify(first), { code: 'UNAVAILABLE', retry: 'safe' });
  }
  reply = { status: 200, body: JSON.stringify({ keys }) };
  for (const signer of [first, second]) t.match(await verify(signer), { rules: { name: 'app' } });
  await t.rejects(verify(unknown), { code: 'UNAUTHENTICATED' });
  const now = Math.floor(Date.now() / 1000);
  await t.resolves(verify(second, { nbf: now + 30 }));
  await t.rejects(verify(second, { nbf: now + 600 }), { code: 'UNAUTHENTICATED', message: /nbf/ });
});

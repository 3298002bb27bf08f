/** What a `RelayStream` does to the lifetime of a process. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { startGuarded } from '../../access/access-fixture.js';
import { serveEcho } from './fixture.js';

const program = fileURLToPath(new URL('client-main.js', import.meta.url));

t.setTimeout(120_000);

t.test('a call keeps an unclosed client alive, and an idle stream does not', async (t) => {
  const { server, service } = await serveEcho(t);
  const rules = { clients: { reader: { rights: ['read'] } } };
  const secure = await startGuarded(t, () => rules, { service });
  const identity = JSON.stringify({ tls: await secure.authority.client('reader') });
  for (const args of [[server.address], [secure.address, identity]]) {
    const ended = promisify(execFile)(process.execPath, [program, ...args], { timeout: 50_000 });
    while (service.held.length === 0) await Promise.race([ended, sleep(10)]);
    await sleep(200);
    service.held.pop()?.resolve({ payload: Buffer.from('reply') });
    t.equal((await ended).stdout, 'reply');
  }
});

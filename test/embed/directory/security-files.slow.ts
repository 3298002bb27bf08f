/** Processes of one data directory whose TLS or access files differ. */
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import type { OpenOptions } from '../../../index.js';
import { connect } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import { hashOf } from '../../server/access/access-fixture.js';
import { serialNumberAt, serialNumberIn, TestAuthority } from '../../support/certificates.js';
import { freePorts, until } from '../../support/host-process.js';
import { UserProcess } from './user-process.js';

t.setTimeout(180_000);

/** Longer than the interval at which a process looks at its files. */
const noticeMs = 2500;

async function site(t: Test) {
  const users: UserProcess[] = [];
  t.teardown(() => Promise.all(users.map((user) => user.end('SIGKILL'))));
  const authority = await TestAuthority.create(t, 'loglog');
  const tls = await authority.nodes('n1');
  const listen = `127.0.0.1:${(await freePorts(1)).join()}`;
  const directory = join(authority.directory, 'data');
  return {
    authority,
    listen,
    tls,
    open: async (options: OpenOptions): Promise<UserProcess> => {
      const user = new UserProcess(t);
      users.push(user);
      await user.call('open', { directory, listen, tls, ...options });
      return user;
    },
    /** Writes an access file that lets these tokens read. */
    allow: async (name: string, tokens: readonly string[]): Promise<string> => {
      const file = join(authority.directory, name);
      const clients = { app: { rights: ['read'], tokens: tokens.map(hashOf) } };
      await writeFile(`${file}.new`, JSON.stringify({ clients }));
      await rename(`${file}.new`, file);
      return file;
    },
    attempt: async (token: string): Promise<string> => {
      try {
        await using client = await connect(listen, { tls: { ca: tls.ca }, token });
        await client.cursors();
        return 'allowed';
      } catch (error) {
        return asLogLogError(error).code;
      }
    },
  };
}

async function untilOwner(user: UserProcess): Promise<void> {
  await until('the takeover', async () => (await user.call('owner')) === user.pid, 30_000);
}

t.test('an overlapping deployment applies a changed access file at once', async (t) => {
  const { open, allow, attempt, authority } = await site(t);
  const before = await allow('1', ['ada', 'bob']);
  const web = await open({ access: before });
  const worker = await open({ access: await allow('copy', ['ada', 'bob']) });
  t.equal(await worker.call('owner'), web.pid, 'another path with the same content is no reason');
  t.equal(await attempt('bob'), 'allowed');

  const after = await allow('2', ['ada']);
  const [newWeb, newWorker] = [await open({ access: after }), await open({ access: after })];
  t.same([await attempt('ada'), await attempt('bob')], ['allowed', 'UNAUTHENTICATED']);
  await Promise.all([web, worker].map((user) => user.call('set', 'still served')));
  await open({ access: before });
  t.equal(await attempt('bob'), 'UNAUTHENTICATED', 'also after an earlier process has restarted');
  await authority.nodes('n1');
  await sleep(noticeMs);
  t.equal(await web.call('owner'), newWeb.pid, 'no earlier process takes the directory back');
  t.match(web.log.join(), /files of another process are in effect.*"changed":\["access"\]/);

  newWorker.child.kill('SIGSTOP');
  await newWeb.end('SIGKILL');
  await web.call('set', 'served by an earlier process');
  newWorker.child.kill('SIGCONT');
  await untilOwner(newWorker);
  t.equal(await attempt('bob'), 'UNAUTHENTICATED', 'also after an earlier process won the lock');
});

t.test('a file that changes while its process is attached', async (t) => {
  const { open, allow, attempt, authority } = await site(t);
  const owner = await open({ access: await allow('1', ['ada', 'bob']) });
  const other = await open({ access: await allow('2', ['ada', 'bob']) });
  await authority.nodes('n1');
  await sleep(noticeMs);
  t.equal(await other.call('owner'), owner.pid, 'the owner reloads a shared file itself');

  await allow('2', ['ada']);
  await untilOwner(other);
  t.equal(await attempt('bob'), 'UNAUTHENTICATED');
  await owner.call('set', 'attached');
  await allow('1', ['bob']);
  await untilOwner(owner);
  t.equal(await attempt('ada'), 'UNAUTHENTICATED', 'the latest change applies');
});

t.test('a renewed certificate, and invalid or deleted files', async (t) => {
  const { open, allow, attempt, authority, listen, tls } = await site(t);
  const access = await allow('1', []);
  const old = await open({ access });

  await writeFile(`${access}.invalid`, 'clients: [');
  for (const options of [{ access: `${access}.invalid` }, { tls: { ...tls, ca: `${tls.ca}.x` } }])
    await t.rejects(open(options), { code: 'CONFIG_INVALID', message: /\.(invalid|x)/ });
  t.equal(await old.call('owner'), old.pid);

  const renewed = await authority.nodes('n1', 'n2');
  const next = await open({ access, tls: renewed });
  t.equal(await serialNumberAt(listen, tls), serialNumberIn(renewed.cert));
  await old.end('SIGTERM');

  await rm(access);
  await open({ access: await allow('2', ['ada']), tls: renewed });
  t.equal(await attempt('ada'), 'allowed', 'although the files of the owner were deleted');
  await t.resolves(next.call('set', 'still served'));
});

/** Who may change the cursors that keep replicated state in the log. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { connect, Machine, Node } from '../../../index.js';
import { TestAuthority } from '../../support/certificates.js';
import { add } from '../../machine/machine-fixture.js';
import { hashOf } from './access-fixture.js';

t.test('read cannot remove or advance a protective cursor', async (t) => {
  const closers: (() => Promise<unknown>)[] = [];
  t.teardown(async () => {
    for (const close of closers.toReversed()) await close();
  });
  const authority = await TestAuthority.create({
    teardown: (run) => closers.push(async () => run()),
  });
  const tls = await authority.nodes('n1');
  const access = join(authority.directory, 'access.json');
  const rights = { reader: ['read'], writer: ['read', 'append'], operator: ['read', 'admin'] };
  const clients = Object.fromEntries(
    Object.entries(rights).map(([name, rights]) => [name, { rights, tokens: [hashOf(name)] }]),
  );
  await writeFile(access, JSON.stringify({ clients }));
  const directory = join(authority.directory, 'data');
  const own = { id: 'n1', clusterName: 'test', directory, listen: '127.0.0.1:0', thread: false };
  const node = await Node.start({ ...own, tls, access });
  closers.push(() => node.stop());
  const as = async (token: string) => {
    const client = await connect(node.address, { tls: { ca: tls.ca }, token });
    closers.push(() => client.close());
    return client;
  };
  const [reader, writer, operator] = [await as('reader'), await as('writer'), await as('operator')];

  const replica = await Machine.open(reader, { name: 'accounts', apply: add });
  closers.push(() => replica.close());
  const cursor = reader.cursor('machine/accounts');
  t.equal(await cursor.position(), 0, 'a read-only replica can be the first');
  const machine = await Machine.open(writer, { name: 'accounts', apply: add });
  closers.push(() => machine.close());
  await machine.submit('5');
  await machine.snapshot();
  await writer.cursor('archive/streams').save(0);
  const positions = async () => (await reader.cursors()).map(({ name, offset }) => [name, offset]);
  const before = await positions();
  t.ok(((await cursor.position()) ?? 0) > 0, 'a machine advances its cursor');

  const { end } = await reader.end();
  const denied = { code: 'PERMISSION_DENIED', message: /grant it 'append'/ };
  for (const name of ['machine/accounts', 'archive/streams', 'machine/other']) {
    await t.rejects(reader.cursor(name).remove(), denied, `removing ${name}`);
    await t.rejects(reader.cursor(name).save(end), denied, `advancing ${name}`);
  }
  await cursor.save(0);
  t.strictSame(await positions(), before, 'a late first save changes nothing');

  await reader.cursor('billing').save(end);
  await reader.cursor('billing').remove();
  await operator.cursor('machine/accounts').remove();
  await t.rejects(reader.cursor('removed/machine/accounts').remove(), denied);
  await cursor.save(0);
  t.equal(await cursor.position(), undefined, 'a reader cannot bring a retired machine back');
});

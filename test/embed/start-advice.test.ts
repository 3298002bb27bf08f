/** A start that fails on a damaged or misplaced directory names a remedy that keeps the data, and the remedy works. */
import { cp, readdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { salvage } from '../../cli/commands/salvage/salvage-logs.js';
import { Machine, Node, open } from '../../index.js';
import { StoreFailure } from '../../machine/failures.js';
import { toDiskError } from '../../server/disk/system-errors.js';
import { freePorts } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';
import { add } from '../machine/machine-fixture.js';

const names = { id: 'n1', clusterName: 'loglog' };
const start = (directory: string) =>
  open({ directory, thread: false, handleSignals: false, logger: quiet });

t.test('a single node with damaged files', async (t) => {
  const parent = await temporaryDirectory(t);
  const original = join(parent, 'original');
  const counter = { name: 'counter', apply: add, directory: join(parent, 'counter') };
  const first = await start(original);
  await first.streams.create('kept');
  const machine = await Machine.open(first.client, counter);
  await machine.submit('7');
  await machine.close();
  await first.close();
  const copy = async (name: string): Promise<string> => {
    await cp(original, join(parent, name), { recursive: true });
    return join(parent, name);
  };

  const noVotes = await copy('no-votes');
  await truncate(join(noVotes, 'hard-state'));
  await t.rejects(start(noVotes), {
    code: 'DATA_CORRUPT',
    message: /hard-state.*'loglog recover'/,
  });

  const noIdentity = await copy('no-identity');
  await rm(join(noIdentity, 'identity'));
  await t.rejects(start(noIdentity), { code: 'DATA_CORRUPT', message: /'loglog salvage'/ });

  const emptySegment = await copy('empty-segment');
  await truncate(join(emptySegment, 'log', '0000000000000000.segment'));
  await t.rejects(start(emptySegment), {
    code: 'DATA_CORRUPT',
    message: /empty-segment is damaged: .*'loglog restore'.*'loglog salvage'/,
  });

  const onlyStores = await copy('only-stores');
  for (const name of await readdir(onlyStores))
    if (name !== 'streams') await rm(join(onlyStores, name), { recursive: true });
  await t.rejects(start(onlyStores), {
    code: 'DIRECTORY_NOT_EMPTY',
    message: /keep the directory.*'loglog salvage'/,
  });

  const unmounted = await start(join(parent, 'unmounted'));
  await t.rejects(Machine.open(unmounted.client, counter), {
    code: 'WRONG_CLUSTER',
    message: /data directory is mounted.*'loglog salvage'/,
  });
  await t.rejects(Machine.open(unmounted.client, { ...counter, name: 'other' }), {
    code: 'WRONG_CLUSTER',
    message: /give each machine its own store/,
  });
  await unmounted.close();

  const salvaged = join(parent, 'salvaged');
  await salvage([join(onlyStores, 'streams'), counter.directory], salvaged, names);
  const last = await start(salvaged);
  const rebuilt = await Machine.open(last.client, { name: 'counter', apply: add });
  t.ok(await last.streams.inspect('kept'));
  t.equal(rebuilt.store.get('sum'), 7);
  await rebuilt.close();
  await last.close();
});

t.test('files of another user are not blamed on the disk', async (t) => {
  const denied = Object.assign(new Error("EACCES: permission denied, open '/data/x'"), {
    code: 'EACCES',
  });
  t.match(toDiskError('open /data/x', denied).message, /EACCES; .*chown/);
  for (const cause of [
    denied,
    new Error('IO error: /data/000007.ldb: Permission denied'),
    new Error('attempt to write a readonly database'),
  ])
    t.match(new StoreFailure(cause).message, /chown/);
});

t.test('under another name, the first advice keeps the data', async (t) => {
  const parent = await temporaryDirectory(t);
  const options = { thread: false, logger: quiet, directory: join(parent, 'data') };
  const first = await start(options.directory);
  await first.keys.set('kept', 1);
  await first.close();
  const [port] = await freePorts(1);
  const pods = { 'app-0': `127.0.0.1:${port}`, 'app-1': '127.0.0.1:2', 'app-2': '127.0.0.1:3' };
  const asPod = { ...options, id: 'app-0', peers: pods };
  const keepsId = { code: 'WRONG_NODE', message: /^(?:(?!aside).)*to keep its data.*LOGLOG_ID=n1/ };
  await t.rejects(open({ ...asPod, handleSignals: false }), keepsId);
  await t.rejects(Node.start({ ...names, ...asPod }), keepsId);
  const renamed = { ...options, ...names, clusterName: 'shop' };
  const keepsName = { code: 'WRONG_CLUSTER', message: /keep its data.*LOGLOG_CLUSTER_NAME=loglog/ };
  await t.rejects(open({ ...renamed, handleSignals: false }), keepsName);
  await t.rejects(Node.start(renamed), keepsName);
  await using kept = await open({ ...options, ...names, handleSignals: false });
  t.has(await kept.keys.get('kept'), { value: 1 });
});

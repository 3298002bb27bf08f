/** An application that uses only the log finds only its own entries there. */
import { spawn } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { internal } from '../../client/internal.js';
import { quiet } from '../../common/logger.js';
import type { Client, LogLog, ReadOptions } from '../../index.js';
import { Machine, Node, open, Streams } from '../../index.js';
import { currentVersion } from '../../streams/state/stream-command.js';
import { resultOf } from '../cli/shell.js';
import { all } from '../streams/simulated-streams.js';
import { loglogProgram } from '../support/program.js';
import { threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { storedVersionOf } from '../streams/stored-version.js';
import { machineLog } from '../support/machine-log.js';

const root = await temporaryDirectory(t);
const warnings: { readonly message: string }[] = [];
const warn = (fields: object, message: string): void => void warnings.push({ ...fields, message });
t.beforeEach(() => void (warnings.length = 0));

function openIn(name: string, options = {}): Promise<LogLog> {
  const logger = { ...quiet, warn, error: warn };
  return open({
    authorize: () => true,
    directory: join(root, name),
    handleSignals: false,
    logger,
    ...threadAtFullSize,
    ...options,
  });
}

async function loglog(line: string): Promise<string> {
  const child = spawn(process.execPath, [loglogProgram, ...line.split(' ')], { cwd: root });
  const { status, stdout, stderr } = await resultOf(child);
  if (status !== 0) throw new Error(`${line} exited with ${status}: ${String(stdout)}${stderr}`);
  return String(stdout);
}

async function texts(client: Client, options: ReadOptions = {}): Promise<string[]> {
  return (await all(client.read(options))).map(({ data }) => String(data));
}

t.test('commands, reads and a restore start no machine', async (t) => {
  const application = await openIn('plain');
  const { client, streams } = application;
  await client.append('hello');
  t.equal(await streams.inspect('chat'), undefined);
  t.equal((await streams.fetch(new Request('http://localhost/v1/stream/chat'))).status, 404);
  for (const line of ['status', 'upgrade --yes', 'keys list', 'groups list', 'backup copy'])
    await loglog(`${line} --data plain`);
  await application.close();
  await loglog('streams list --data plain');
  await loglog('restore copy --data restored');
  for (const name of ['plain', 'restored']) {
    t.equal(await loglog(`tail --data ${name}`), 'hello\n');
    await using again = await openIn(name);
    t.same(
      [await texts(again.client), (await again.client.logs.list()).machines],
      [['hello'], undefined],
    );
    t.same(await readdir(join(root, name, 'streams')), []);
  }
  t.same(warnings, []);

  await using restored = await openIn('restored');
  await restored.streams.create('chat');
  t.equal(await storedVersionOf(restored.client), currentVersion);
  t.match(await machineLog(restored.client).status(), { nodes: [{ space: { reclaims: true } }] });
});

t.test('a command does not start the streams of a node that serves none', async (t) => {
  const directory = join(root, 'node');
  await using node = await Node.start({
    id: 'n1',
    clusterName: 'c',
    directory,
    listen: '127.0.0.1:0',
  });
  await using client = node.client();
  await loglog(`streams list --cluster ${node.address}`);
  t.same([await texts(client), (await client.logs.list()).machines], [[], undefined]);
});

for (const isLogFirst of [true, false]) {
  t.test(
    `a script is not warned if the log is its ${isLogFirst ? 'first' : 'second'} use`,
    async (t) => {
      const { client, streams, close } = await openIn(`both-${isLogFirst}`);
      if (isLogFirst) await client.append('hello');
      await streams.create('chat');
      if (!isLogFirst) await client.append('hello');
      await close();
      t.same(warnings, []);
    },
  );
}

t.test('a reader gets no records of streams, keys and machines', async (t) => {
  await using application = await openIn('mixed');
  const { client, streams, keys } = application;
  await using machine = await Machine.open(application, {
    name: 'echo',
    apply: ({ command }) => String(command),
  });
  t.equal(await machine.submit('hi'), 'hi');
  await streams.create('chat');
  await client.append('first');
  await keys.set('a', 1);
  await client.append(['LLm1 is text', 'third']);
  t.same(await texts(client), ['first', 'LLm1 is text', 'third']);
  t.same(await texts(client, { limit: 2, follow: true }), ['first', 'LLm1 is text']);
  t.match((await texts(client.log('_machines')))[0], /^LLm1/);
  await t.rejects(texts(client, { records: 'hide' } as object), /read has no option 'records'/);
});

t.test('a stopped application without streams is listed, restored and salvaged', async (t) => {
  const { client, keys, close } = await openIn('keys');
  await client.logs.create('events');
  await keys.set('a', 1);
  await close();
  t.match(await loglog('logs list --data keys'), /events +ready +n1 +n1/);
  await loglog('backup keys-copy --data keys');
  t.match(await loglog('restore keys-copy --data keys-restored'), 'streams: 0, keys: 1');
  await loglog('salvage keys/streams keys/jobs --data salvaged --id n1 --cluster-name loglog');
  t.match(await loglog('keys get a --data salvaged'), /^1/);
});

t.test('tiering as the first use starts the newest version', async (t) => {
  const archive = pathToFileURL(join(root, 'archive')).href;
  await using application = await openIn('tiered', { archive });
  await Streams.enableTiering(application.client);
  t.equal(await storedVersionOf(application.client), currentVersion);
  t.ok((await application.streams[internal].service().perform('layout', {})).isTiered);
});

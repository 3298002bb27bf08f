/** Applications that start on empty disks, while their archive holds the data that they had. */
import { cp, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { open } from '../../../index.js';
import type { Client } from '../../../index.js';
import { freePorts, HostProcess, until, untilCommandSucceeds } from '../../support/host-process.js';
import { loglogProgram } from '../../support/program.js';
import { S3Proxy } from '../../support/s3-proxy.js';
import { archiveUrl, s3Variables, startSeaweed, withoutSeaweed } from '../../support/seaweed.js';
import { temporaryDirectory } from '../../support/temporary.js';

t.setTimeout(300_000);

/** With WRITE, it first writes to three kinds of storage, and waits for the archive. It prints what they hold. */
const program = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from ${JSON.stringify(import.meta.resolve('../../../index.js'))};
  const { client, keys } = await open().catch(({ code, message }) => {
    console.log(code, message);
    process.exit(2);
  });
  const orders = client.log('orders');
  if (process.env.WRITE) {
    await client.logs.create('orders');
    await orders.append('order');
    // The key comes last, because a process that finds it reads the log.
    await keys.set('key', 'value');
    for (const log of [client, orders, client.log('_machines')]) {
      const { end } = await log.end();
      while (!(await log.status()).nodes.some((node) => node.archive?.archivedOffset >= end)) await sleep(200);
    }
  }
  const found = [(await keys.get('key'))?.value];
  if (found[0]) for await (const { data } of orders.read()) found.push(data);
  console.log('found: ' + found.join());`;

type Variables = Record<string, string>;

function start(t: Test, directory: string, variables: Variables): HostProcess {
  const command = [process.execPath, '--input-type=module', '--eval', program];
  return new HostProcess(t, directory, command, { LOGLOG_ARCHIVE_INTERVAL: '1s', ...variables });
}

/** The line that the program has found, or else why it has ended. */
function outcomeOf(host: HostProcess): Promise<string> {
  return until('an outcome', () => /^(found:|[A-Z_]+ ).*\n/m.exec(host.output)?.[0].trim());
}

/** Runs the command at the end of the message in a shell. */
async function follow(t: Test, directory: string, message: string, variables = {}): Promise<void> {
  const [command = ''] = /loglog restore .*$/.exec(message) ?? [];
  const script = `loglog() { "${process.execPath}" "${loglogProgram}" "$@"; }; ${command}`;
  const shell = new HostProcess(t, directory, ['sh', '-c', script], variables);
  t.equal(await shell.exited, 0, command, { output: shell.output });
}

t.test('three nodes with a file archive', async (t) => {
  const directory = await temporaryDirectory(t);
  const ids = ['n1', 'n2', 'n3'];
  const ports = await freePorts(3);
  const shared = {
    LOGLOG_ARCHIVE: pathToFileURL(join(directory, 'archive')).href,
    LOGLOG_PEERS: ids.map((id, index) => `${id}=127.0.0.1:${ports[index]}`).join(),
  };
  const startNode = (id: string, more = {}): HostProcess =>
    start(t, directory, { ...shared, LOGLOG_ID: id, LOGLOG_DATA: `data of ${id}`, ...more });
  const lose = async (host: HostProcess, id: string): Promise<void> => {
    await host.kill();
    await rm(join(directory, `data of ${id}`), { recursive: true });
  };
  const [n1, n2, n3] = [startNode('n1', { WRITE: '1' }), startNode('n2'), startNode('n3')];
  t.equal(await outcomeOf(n1), 'found: value,order');
  // A log is ready with two replicas, so n2 may still be waiting for its admission.
  const health = [process.execPath, loglogProgram, 'health', '--data', 'data of n1'];
  await untilCommandSucceeds(
    'a healthy cluster',
    async () => (await new HostProcess(t, directory, health).exited) === 0,
  );
  await lose(n3, 'n3');
  const replaced = startNode('n3');
  t.equal(await outcomeOf(replaced), 'found: value,order', 'a replaced member is not refused');
  await Promise.all([lose(n1, 'n1'), lose(n2, 'n2'), lose(replaced, 'n3')]);

  const empty = ids.map((id) => startNode(id));
  const refused = await Promise.race(empty.map((host) => host.exited.then(() => host)));
  const message = await outcomeOf(refused);
  t.match(message, /^CONFIG_INVALID the archive .* holds a cluster named loglog.* new prefix/);
  await Promise.all(empty.map((host) => host.kill()));
  t.notMatch(empty.map(({ output }) => output).join(), 'found:');

  await follow(t, directory, message);
  for (const host of ids.map((id) => startNode(id)))
    t.equal(await outcomeOf(host), 'found: value,order');
});

t.test('a script without the archive opens the empty disk first', async (t) => {
  const directory = await temporaryDirectory(t);
  const data = join(directory, 'loglog-data');
  const archiveAt = (name: string): Variables => ({
    LOGLOG_ARCHIVE: pathToFileURL(join(directory, name)).href,
  });
  const run = async (variables: Variables): Promise<string> => {
    const host = start(t, directory, variables);
    const outcome = await outcomeOf(host);
    await host.kill();
    return outcome;
  };
  t.equal(await run({ ...archiveAt('archive'), WRITE: '1' }), 'found: value,order');
  await rm(data, { recursive: true });
  t.equal(await run({}), 'found:');

  const message = await run(archiveAt('archive'));
  t.match(message, /^CONFIG_INVALID the archive .* holds another cluster named loglog/);
  t.equal(await run(archiveAt('new')), 'found:', 'a new prefix keeps the directory');
  await rename(data, `${data}.aside`);
  await follow(t, directory, message);
  t.equal(await run(archiveAt('archive')), 'found: value,order');
});

async function archiveOf(log: Client) {
  const [node] = (await log.status()).nodes;
  return node?.reachable ? node.archive : undefined;
}

t.test('an added archive is unreadable at the start, and holds another cluster', async (t) => {
  const directory = await temporaryDirectory(t);
  const at = (name: string): string => join(directory, name);
  const archive = pathToFileURL(at('archive')).href;
  const lost = start(t, directory, { LOGLOG_ARCHIVE: archive, WRITE: '1' });
  t.equal(await outcomeOf(lost), 'found: value,order');
  await lost.kill();
  const options = { directory: at('empty'), handleSignals: false, logger: quiet };
  await (await open(options)).close();

  await rename(at('archive'), at('away'));
  await symlink('archive', at('archive'));
  await using running = await open({ ...options, archive });
  await rm(at('archive'));
  await rename(at('away'), at('archive'));
  const outcome = await until('an upload or a refusal', async () => {
    const { problem = '', archivedOffset = 0 } = (await archiveOf(running.client)) ?? {};
    return archivedOffset > 0 ? 'uploaded' : problem.includes('another cluster') && problem;
  });
  t.match(outcome, /holds another cluster named loglog.*new prefix/);
});

t.test('a restore takes no named log of another cluster with the same name', async (t) => {
  const directory = await temporaryDirectory(t);
  const at = (name: string): string => join(directory, name);
  const archiveWith = async (name: string): Promise<number | undefined> => {
    const archive = pathToFileURL(at(name)).href;
    const options = { archive, archiveIntervalMs: 1000, handleSignals: false, logger: quiet };
    await using running = await open({ ...options, directory: at(`data of ${name}`) });
    const { client } = running;
    await client.logs.create(name);
    await client.log(name).append('entry');
    for (const log of [client.log(name), client]) {
      const { end } = await log.end();
      await until('the upload', async () => ((await archiveOf(log))?.archivedOffset ?? 0) >= end);
    }
    return (await client.end()).lineage;
  };
  const [lineage] = await Promise.all(['own', 'other', 'unlisted'].map(archiveWith));
  const restore = async (data: string, until: string): Promise<[number | string, string]> => {
    const flags =
      `--lineage ${lineage} --until ${until} --data ${data} --id n1 --cluster-name loglog`.split(
        ' ',
      );
    const command = [loglogProgram, 'restore', pathToFileURL(at('own')).href, ...flags];
    const host = new HostProcess(t, directory, [process.execPath, ...command]);
    return [await host.exited, host.output];
  };
  // Earlier releases let both clusters archive to one location.
  await cp(at('other'), at('own'), { recursive: true });
  t.match(await restore('first', 'end'), [
    0,
    /skipping log other, .* another cluster[^]*named logs: 1/,
  ]);
  await cp(at('unlisted/logs'), at('own/logs'), { recursive: true });
  const [status, output] = await restore('second', 'end');
  t.not(status, 0);
  t.match(output, /none of their catalogues lists log unlisted.*--log unlisted/);
  t.match(await restore('third', 'cut'), [0, /named logs: 1/], 'a cut lists the logs to restore');
});

t.test('one node with S3', { skip: withoutSeaweed }, async (t) => {
  const directory = await temporaryDirectory(t);
  const proxy = await S3Proxy.start(t, (await startSeaweed(t)).endpoint);
  const variables = { ...s3Variables(proxy.endpoint), LOGLOG_ARCHIVE: `${archiveUrl}/one` };
  const first = start(t, directory, { ...variables, WRITE: '1' });
  t.equal(await outcomeOf(first), 'found: value,order');
  await first.kill();
  await rm(join(directory, 'loglog-data'), { recursive: true });

  proxy.fault = () => 'unavailable';
  const empty = start(t, directory, variables);
  await until('the wait', () => /waiting for the archive[^]*503/.test(empty.output));
  proxy.heal();
  const message = await outcomeOf(empty);
  t.match(message, /^CONFIG_INVALID the archive/);
  await empty.exited;

  const flags = '--id n1 --cluster-name loglog --data loglog-data --listen 7600 --check'.split(' ');
  const check = new HostProcess(
    t,
    directory,
    [process.execPath, loglogProgram, 'serve', ...flags],
    variables,
  );
  t.same([await check.exited, /loglog restore/.test(check.output)], [2, true]);

  const afresh = { ...variables, LOGLOG_ARCHIVE: `${archiveUrl}/two`, LOGLOG_DATA: 'afresh' };
  t.equal(await outcomeOf(start(t, directory, afresh)), 'found:');
  await follow(t, directory, message, variables);
  t.equal(await outcomeOf(start(t, directory, variables)), 'found: value,order');
});

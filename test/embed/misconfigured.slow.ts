/** Processes whose variables would lead them to a private log, another cluster, or an age in seconds. */
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { open } from '../../index.js';
import { HostProcess } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';

t.setTimeout(300_000);

const application = [
  '--input-type=module',
  '--eval',
  `import { open } from ${JSON.stringify(import.meta.resolve('../../index.js'))};
  const { client, node, close } = await open();
  await client.append('entry');
  console.log(node ? 'node' : 'client');
  await close();`,
];

/** The exit status and the output. */
async function run(
  t: Test,
  directory: string,
  args: readonly string[],
  variables = {},
): Promise<string> {
  const host = new HostProcess(t, directory, [process.execPath, ...args], variables);
  return `${await host.exited} ${host.output}`;
}

const loglog = (words: string): string[] => [loglogProgram, ...words.split(' ')];

const server = await open({ temporary: true, listen: '127.0.0.1:0' });
t.teardown(server.close);
const address = server.node?.address ?? '';

t.test('open creates nothing, and the remedies work', async (t) => {
  const directory = await temporaryDirectory(t);
  for (const [variables, remedy] of [
    [{ LOGLOG_CLUSTER: address, LOGLOG_ID: 'web' }, 'unset LOGLOG_ID'],
    [{ LOGLOG_TOKEN: 'classified' }, 'set LOGLOG_CLUSTER'],
    [{ LOGLOG_CLUSTER: address, LOGLOG_ID: 'web', LOGLOG_DATA: 'a' }, 'unset LOGLOG_ID'],
    [{ LOGLOG_CLUSTER: '', LOGLOG_TOKEN: 'classified', LOGLOG_DATA: 'a' }, 'set LOGLOG_CLUSTER'],
    [{ LOGLOG_CLUSTERS: 'classified' }, 'did you mean LOGLOG_CLUSTER'],
    [{ NODE_ENV: 'production' }, 'set LOGLOG_DATA'],
    [{ LOGLOG_RETAIN_AGE: '7' }, 'as in 7d'],
  ] as const) {
    const result = await run(t, directory, application, variables);
    t.match(result, new RegExp(`^1 [^]*${remedy}[^]*CONFIG_INVALID`));
    t.notMatch(result, 'classified');
  }
  t.same(await readdir(directory), []);
  const production = { NODE_ENV: 'production' };
  for (const [variables, expected] of [
    [{ ...production, LOGLOG_CLUSTER: address }, '0 client\n'],
    [{ ...production, LOGLOG_CLUSTER: address, LOGLOG_DATA: 'a' }, '0 client\n'],
    [{ ...production, LOGLOG_DATA: 'loglog-data' }, '0 node\n'],
    [{ ...production, LOGLOG_DATA: 'loglog-data', LOGLOG_TOKEN: 't' }, '0 node\n'],
    [production, '0 node\n'],
  ] as const)
    t.equal(await run(t, directory, application, variables), expected);
});

t.test('a byte order mark in the file of --env-file', async (t) => {
  const directory = await temporaryDirectory(t);
  await writeFile(join(directory, '.env'), `\uFEFFLOGLOG_CLUSTER=${address}\r\n`);
  const result = await run(t, directory, ['--env-file=.env', ...application]);
  // A release of Node.js may remove the mark itself.
  t.match(result, /^0 client\n$|^1 [^]*byte order mark precedes the variable LOGLOG_CLUSTER/);
  t.same(await readdir(directory), ['.env']);
});

t.test('commands refuse a misspelled variable and an age without a unit', async (t) => {
  const directory = await temporaryDirectory(t);
  await writeFile(join(directory, 'loglog.yaml'), 'retain-age: 7\n');
  const serve = 'serve --id n1 --cluster-name a --data data --listen 127.0.0.1:0';
  const cluster = { LOGLOG_CLUSTER: address };
  for (const [words, variables, expected] of [
    [serve, { LOGLOG_ACCESS_FILE: 'a' }, 'did you mean LOGLOG_ACCESS'],
    [`${serve} --check`, { LOGLOG_ACCESS_FILE: 'a' }, 'did you mean LOGLOG_ACCESS'],
    [serve, cluster, 'LOGLOG_CLUSTER is set for a client'],
    [`${serve} --check`, { LOGLOG_TOKEN: 't' }, 'a token .* is set for a client'],
    ['end', { LOGLOG_CLUSTERS: address }, 'did you mean LOGLOG_CLUSTER'],
    ['keys list', { LOGLOG_DATA_DIR: 'a' }, 'did you mean LOGLOG_DATA'],
    ['end', { ...cluster, LOGLOG_TOKN: 'a' }, 'did you mean LOGLOG_TOKEN'],
    ['restore backup', { LOGLOG_DATA_DIR: 'a' }, 'did you mean LOGLOG_DATA'],
    [`${serve} --config loglog.yaml`, {}, 'add a unit'],
    [`${serve} --archive-retain-age 7`, {}, 'add a unit'],
    ['logs create a --retain-age 7', cluster, 'add a unit'],
    ['streams append a --create text/plain --max-age 7', cluster, 'add a unit'],
    ['keys set a 1 --ttl 7', cluster, 'add a unit'],
  ] as const)
    t.match(
      await run(t, directory, loglog(words), variables),
      new RegExp(`^2 .*${expected}`),
      words,
    );
  t.same(await readdir(directory), ['loglog.yaml']);
  const others = { LOGLOG_CLUSTER_NAME: 'a', LOGLOG_CLUSTER_PORT: 'a', LOGLOG_DATA_DIR: 'a' };
  t.match(await run(t, directory, loglog('end'), { ...cluster, ...others }), /^0 \d+\n$/);
});

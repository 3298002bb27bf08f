/** The containers of deploy/, with a setting that is missing or wrong. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { testSecret } from '../../support/secrets.js';
import { atQuickSize } from '../../support/sizes.js';
import type { ContainerSpec } from './container-specs.js';
import { composeServices } from './container-specs.js';
import { ContainerSite, withoutContainers, withVariables } from './containers.js';

t.setTimeout(600_000);

const options = { skip: withoutContainers(), timeout: 300_000 };

const secret = testSecret('containers');
const [replica] = composeServices('compose-app.yaml', secret) as [ContainerSpec];
const [server] = composeServices('compose.yaml', secret) as [ContainerSpec];

const withoutCluster = { LOGLOG_PEERS: '', LOGLOG_SECRET: '', LOGLOG_HTTP: '' };
const single = withVariables(replica, withoutCluster);
const singleServer = withVariables(server, {
  ...withoutCluster,
  LOGLOG_STREAMS: '',
  LOGLOG_CLUSTER: '127.0.0.1:7600',
  LOGLOG_ID: 'n1',
  LOGLOG_CLUSTER_NAME: 'loglog',
  LOGLOG_LISTEN: '127.0.0.1:7600',
});
const longForm = withVariables(single, {
  LOGLOG_PEERS: 'n1=app1:7601,n2=app2:7601,n3=app3:7601',
  LOGLOG_ID: 'n1',
  LOGLOG_INSECURE: 'true',
});

function running(spec: ContainerSpec, program: string): ContainerSpec {
  const source = `import { open } from '@loglog/loglog'; ${program}`;
  return { ...spec, command: ['node', '--input-type=module', '--eval', source] };
}

t.test('a forgotten volume is refused in production, and otherwise reported', options, (t) =>
  ContainerSite.during(t, {}, async (site) => {
    const writable = { isReadOnly: false, volume: undefined };
    const check = { ...singleServer, command: [...server.command, '--check'] };
    for (const spec of [single, singleServer, check]) {
      const refused = site.start({ ...spec, ...writable });
      t.not(await refused.exited, 0);
      t.match(refused.output, /new data directory \/var\/lib\/loglog is not on a volume/);
    }
    const opens = 'await (await open()).close();';
    const twice = `process.env.NODE_ENV = ''; ${opens} process.env.NODE_ENV = 'production'; ${opens}`;
    t.equal(
      await site.start(running({ ...single, ...writable }, twice)).exited,
      0,
      'existing data',
    );

    const forgotten = site.start(withVariables({ ...single, ...writable }, { NODE_ENV: '' }));
    await forgotten.printed(/not on a volume/);
    t.match(await forgotten.retry('loglog', 'status'), /^note: n1 loses its data .* a volume$/m);
    t.equal(forgotten.warnings.length, 1);

    const brief = 'await (await open({ temporary: true })).close()';
    const temporary = site.start(running({ ...single, ...writable }, brief));
    t.same([await temporary.exited, temporary.output], [0, '']);

    const command = ['loglog', 'dev', '--nodes', '1', '--data', '/var/lib/loglog/dev'];
    const dev = site.start({ ...single, ...writable, command });
    await dev.printed(/7600/);
    t.notMatch(await dev.retry('loglog', 'status', '--cluster', '127.0.0.1:7600'), /volume/);
    t.notMatch(dev.output, /volume/);
  }),
);

t.test('a directory that cannot be written names LOGLOG_DATA', options, (t) =>
  ContainerSite.during(t, {}, async (site) => {
    const unnamed = withVariables(single, { LOGLOG_DATA: '' });
    const unmounted = { ...singleServer, volume: undefined };
    for (const [what, spec, code] of [
      ['a read-only root', unnamed, 'EROFS'],
      ['a directory of root', { ...unnamed, isReadOnly: false }, 'EACCES'],
      ['no volume', { ...single, volume: undefined }, 'EROFS'],
      ['no volume for serve', unmounted, 'EROFS'],
      ['a check', { ...unmounted, command: [...server.command, '--check'] }, 'EROFS'],
    ] as const) {
      // In production, the missing volume is reported first.
      const container = site.start(withVariables(spec, { NODE_ENV: '' }));
      t.not(await container.exited, 0);
      t.match(container.output, new RegExp(`${code}.*writable volume.*LOGLOG_DATA`), what);
    }
  }),
);

t.test('the long form waits for its name, and explains a published port', options, (t) =>
  ContainerSite.during(t, { published: [7601] }, async (site) => {
    const late = site.create(longForm);
    await late.printed(/waiting for the host name.*LOGLOG_PEER_LISTEN/);
    site.publish(late);
    t.equal(await late.exited, 1);
    const [, remedy = ''] = /EADDRNOTAVAIL.*LOGLOG_PEER_LISTEN=(\S+)/.exec(late.output) ?? [];
    site.start(withVariables(longForm, { LOGLOG_PEER_LISTEN: remedy }));
    const retrying = ['--retry', '30', '--retry-delay', '1', '--retry-all-errors'];
    const asked = site.outside('curl', '-sf', '--noproxy', '*', ...retrying, 'app1:7601/cluster');
    await asked.exited;
    t.match(asked.output, /"nodeId":"n1"/, 'the remedy works');
  }),
);

t.test('SIGTERM ends the first process while it waits', options, (t) =>
  ContainerSite.during(t, {}, async (site) => {
    const client = withVariables({ ...single, name: 'client' }, { LOGLOG_CLUSTER: 'app2:7609' });
    const waits = "const opening = open(); console.log('opening'); await opening;";
    const stopped = async (spec: ContainerSpec, state: RegExp): Promise<number | string> => {
      const container = site.start(spec);
      await container.printed(state);
      return container.stop();
    };
    const statuses = await Promise.all([
      stopped(longForm, /^LogLog is waiting for the other nodes.*n2: /m),
      stopped(running(client, waits), /opening/),
    ]);
    t.same(statuses, [143, 143]);
    t.same(
      site.containers[0]?.warnings.filter((each) => !each.includes('insecure')),
      [],
    );

    const announce = "process.on('newListener', (name) => setImmediate(console.log, name));";
    await writeFile(join(site.image, 'app/announce.mjs'), announce);
    const command = ['loglog', 'status', '--timeout', '10m'];
    const waiting = withVariables(
      { ...client, command },
      { NODE_OPTIONS: '--import=./announce.mjs' },
    );
    t.equal(await stopped(waiting, /SIGTERM/), 143, 'a command');
  }),
);

t.test(
  'with a signal handler, a waiting open keeps the process for a limited time',
  { ...options, skip: options.skip || atQuickSize },
  (t) =>
    ContainerSite.during(t, {}, async (site) => {
      await writeFile(join(site.image, 'app/handler.mjs'), "process.on('SIGTERM', () => {});");
      const container = site.start(
        withVariables(longForm, { NODE_OPTIONS: '--import=./handler.mjs' }),
      );
      await container.printed(/waiting for the other nodes/);
      t.equal(await container.stop(), 0, 'it ends within its grace period');
    }),
);

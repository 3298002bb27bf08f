/** The options and variables of `open`. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Option } from 'commander';
import { Command } from 'commander';
import t from 'tap';
import { Configuration, variableOf } from '../../cli/serve/configuration.js';
import { nodeOptions, processOptions } from '../../cli/serve/serve-options.js';
import {
  credentialSettings,
  settingNames,
  variableName,
} from '../../common/parse/setting-names.js';
import { nodeOptionsOf } from '../../embed/directory/plan.js';
import type { OpenOptions } from '../../embed/open-settings.js';
import { settingsOf } from '../../embed/open-settings.js';
import { temporaryDirectory } from '../support/temporary.js';

const samples: readonly (readonly [flags: RegExp, text: string])[] = [
  [/id=host/, 'n1=a:1, n2=b:2'],
  [/host:port,/, 'a:1, b:2'],
  [/advertise/, ' a:1 '],
  [/host:port/, '7600'],
  [/<duration>/, '1h30m'],
  [/<(bytes|size)>/, '1.5GB'],
  [/<number>/, '17'],
  [/<url>/, 's3://bucket/prefix'],
  [/<(file|directory)>/, '~/x'],
  [/</, ' name '],
  [/./, 'yes'],
];

function backendOf(options: OpenOptions, variables: Record<string, string>, cwd = '/app'): object {
  const { backend } = settingsOf(options, variables, cwd);
  const started = 'directory' in backend ? { node: nodeOptionsOf(backend) } : backend;
  return JSON.parse(JSON.stringify(started)) as object;
}

t.test('every node setting of serve has the same variable and value', async (t) => {
  const configuration = new Configuration(new Command(), nodeOptions, []);
  const sample = ({ flags }: Option): string =>
    samples.find(([kind]) => kind.test(flags))?.[1] ?? '';
  const variables = Object.fromEntries(
    configuration.options.map((option) => [variableOf(option), sample(option)]),
  );
  configuration.complete([], variables);
  t.strictSame(settingsOf({}, variables, '/').warnings, []);
  t.strictSame(backendOf({}, variables), { node: configuration.valuesOf(nodeOptions) });
});

t.test('variables override options, and choose between a node and a client', async (t) => {
  const node = { id: 'n1', clusterName: 'loglog', directory: '/app/data', recentBytesMax: 2 ** 23 };
  const options = { directory: 'data' };
  t.strictSame(backendOf(options, { LOGLOG_ID: ' ' }), { node });
  t.strictSame(backendOf(options, { LOGLOG_DATA: '/v' }), { node: { ...node, directory: '/v' } });
  t.strictSame(
    backendOf(options, { LOGLOG_CLUSTER: 'a:1', LOGLOG_TOKEN: 't', LOGLOG_TLS_CA: 'c' }),
    {
      cluster: ['a:1'],
      identity: { token: 't', tls: { ca: 'c' } },
    },
  );
  t.strictSame(
    backendOf(
      {},
      {
        LOGLOG_CLUSTER: 'localhost:1',
        LOGLOG_LISTEN: '[::]:1',
        LOGLOG_DATA: 'data',
        LOGLOG_TOKEN: 't',
      },
    ),
    { node: { ...node, listen: '[::]:1' } },
  );
  t.strictSame(backendOf({ cluster: 'a:1' }, { LOGLOG_ID: 'n1' }), {
    cluster: 'a:1',
    identity: {},
  });
  t.ok('node' in backendOf({ temporary: true }, { LOGLOG_CLUSTER: 'a:1' }));
  t.strictSame(backendOf(options, {}, '/app/.next/standalone'), { node }, 'outlives a build');
});

t.test('an interval that bounds a loss needs a unit, and the advised value works', async (t) => {
  const options = {
    LOGLOG_ARCHIVE_INTERVAL: 'archiveIntervalMs',
    LOGLOG_SCRUB_INTERVAL: 'scrubIntervalMs',
  };
  for (const [name, option] of Object.entries(options)) {
    for (const [given, advised] of [
      ['60000', '60000ms'],
      [' 60\r', '60s'],
    ] as const) {
      t.throws(() => settingsOf({}, { [name]: given }, '/'), {
        code: 'CONFIG_INVALID',
        message: new RegExp(`^${name}: .*add a unit, as in ${advised} `),
      });
      t.has(backendOf({}, { [name]: advised }), { node: { [option]: 60_000 } });
    }
  }
});

t.test('mistakes are named', async (t) => {
  const { warnings } = settingsOf(
    {},
    { LOGLOG_REGION: 'secret', LOGLOG_LONG_POLL: '90', LOGLOG_SERVICE_HOST: 'a' },
    '/',
  );
  t.strictSame(warnings, [
    'open ignores the environment variable LOGLOG_REGION',
    'LOGLOG_LONG_POLL has no unit and is read as 90 seconds',
  ]);
  for (const [options, variables, message] of [
    [{}, { LOGLOG_RETAIN_BYTES: 'much' }, /^LOGLOG_RETAIN_BYTES: invalid size/],
    [{}, { LOGLOG_RETAIN_AGE: '7' }, /^LOGLOG_RETAIN_AGE: .*add a unit/],
    [{}, { LOGLOG_ARCHIVE_RETAIN_AGE: '7' }, /add a unit/],
    [{ directory: 'a' }, { LOGLOG_CLUSTER: 'a:1', LOGLOG_ID: 'n1' }, /unset LOGLOG_ID;/],
    [{}, { LOGLOG_CLUSTER: 'a:1', LOGLOG_LISTEN: '7600' }, /unset LOGLOG_LISTEN;/],
    [{ token: 't' }, {}, /a token .* no cluster/],
    [{}, { LOGLOG_TLS_CERT: 'a', LOGLOG_TLS_KEY: 'b' }, /tls .* no cluster/],
    [{}, { NODE_ENV: 'production' }, /does not create .* set LOGLOG_DATA/],
    [{}, { LOGLOG_CONFIG: 'loglog.yaml' }, /does not read LOGLOG_CONFIG/],
    [{ dir: 'a' }, {}, /open has no option 'dir'/],
    ['./data', {}, /options of open must be an object/],
    [{ directory: '' }, {}, /directory is empty/],
    [{ temporary: true, directory: 'a' }, {}, /cannot be combined/],
  ] as const)
    t.throws(() => settingsOf(options as OpenOptions, variables, '/'), {
      code: 'CONFIG_INVALID',
      message,
    });
});

t.test('no single node is created beside a setting of a client', async (t) => {
  const directory = await temporaryDirectory(t);
  const image = { LOGLOG_DATA: directory };
  const cases = [
    [{ directory }, { LOGLOG_TOKEN: 't', LOGLOG_CLUSTER: ' ' }],
    [{ directory, token: () => 't' }, {}],
    [{ directory, token: 't', peers: {}, join: [] }, {}],
    [{ directory, token: 't', listen: '127.0.0.1:1' }, {}],
    [{}, { ...image, LOGLOG_TLS_CA: 'ca.pem' }],
    [{}, { ...image, LOGLOG_TLS_SERVER_NAME: 'a', LOGLOG_HTTP: '7690' }],
    [{}, { ...image, LOGLOG_CLUSTER: 'a:1', LOGLOG_ID: 'web' }],
    [{}, { ...image, LOGLOG_CLUSTER: 'localhost:1', LOGLOG_ID: 'web' }],
    [{}, { ...image, LOGLOG_CLUSTER: 'a:1', LOGLOG_LISTEN: '[::]:1' }],
    [{}, { ...image, LOGLOG_CLUSTER: 'localhost:1,localhost:2', LOGLOG_LISTEN: '[::]:1' }],
  ] as const;
  const refusal = { code: 'CONFIG_INVALID', message: /to connect to .* to run a single node/ };
  for (const [options, variables] of cases)
    t.throws(() => settingsOf(options, variables, '/'), refusal, JSON.stringify(variables));
  const server = { directory, listen: '127.0.0.1:1', access: '/access.json' };
  t.ok('node' in backendOf(server, { LOGLOG_TOKEN: 't' }), 'the token is for its own port');
  await writeFile(join(directory, 'identity'), '');
  for (const [options, variables] of cases)
    t.ok('node' in backendOf(options, variables), 'an existing node opens');
});

t.test('the list of settings has those of all commands', async (t) => {
  const { options } = new Configuration(new Command(), nodeOptions, processOptions);
  const names = [
    ...options.map((option) => option.name()),
    'config',
    'cluster',
    ...credentialSettings,
  ];
  t.same(settingNames.toSorted(), [...new Set(names)].toSorted());
});

t.test('open and serve refuse a variable that resembles a setting', async (t) => {
  const serve = (variables: Record<string, string>): void =>
    new Configuration(new Command(), nodeOptions, processOptions).complete([], variables);
  for (const [name, meant] of Object.entries({
    LOGLOG_PEER: 'PEERS',
    LOGLOG_NODES: 'PEERS',
    LOGLOG_S3_BUCKET: 'ARCHIVE',
    LOGLOG_CLUSTER_SECRET: 'SECRET',
    LOGLOG_ACCESS_FILE: 'ACCESS',
    LOGLOG_ACESS: 'ACCESS',
    LOGLOG_ARCHIVE_URL: 'ARCHIVE',
    LOGLOG_ARCHVIE: 'ARCHIVE',
    LOGLOG_DATA_DIR: 'DATA',
    LOGLOG_DIRECTORY: 'DATA',
    LOGLOG_DTAA: 'DATA',
    LOGLOG_KEEPHISTORY: 'KEEP_HISTORY',
    LOGLOG_SECRET_PATH: 'SECRET',
    LOGLOG_TLS_CRT: 'TLS_CERT',
    loglog_join: 'JOIN',
    'LOGLOG_PEERS ': 'PEERS',
  })) {
    const refusal = { code: 'CONFIG_INVALID', message: `did you mean LOGLOG_${meant}?` };
    t.throws(() => settingsOf({ directory: 'a' }, { [name]: 'value' }, '/'), refusal, name);
    t.throws(() => serve({ [name]: 'value' }), refusal, name);
  }
  const marked = { '\uFEFFLOGLOG_ID': 'n2' };
  const refusal = { message: /byte order mark precedes the variable LOGLOG_ID/ };
  t.throws(() => settingsOf({ id: 'n1' }, marked, '/'), refusal);
  t.throws(() => serve(marked), refusal);
});

t.test(
  'the variables of Kubernetes, of the application and of other commands are allowed',
  async (t) => {
    const injected = ['', '_DATA', '_CLUSTER', '_PEERS', '_HTTP', '_ARCHIVE', '_STREAMS'].flatMap(
      (service) =>
        [
          'SERVICE_HOST',
          'SERVICE_PORT',
          'SERVICE_PORT_PEERS',
          'PORT',
          'PORT_7600_TCP',
          'PORT_7600_TCP_ADDR',
        ].map((suffix) => `LOGLOG${service}_${suffix}`),
    );
    const own =
      `REGION NAME LOG LEVEL VERSION ENABLED DEBUG STREAM STREAMS_URL HTTP_URL HTTPS DATE PID UID IP DONE
    PREFIX CLUSTER2 CLUSTER_ID CLUSTER_SIZE TOKEN_TTL SECRET_OLD DATA_SIZE S3_A_URL`
        .split(/\s+/)
        .map((name) => `LOGLOG_${name}`);
    const variables = Object.fromEntries(
      [...injected, ...own, '_LOGLOG_PEERS'].map((name) => [name, 'x']),
    );
    t.ok('node' in backendOf({}, variables));
    t.ok('cluster' in backendOf({ cluster: 'a:1' }, { ...variables, LOGLOG_DATA_DIR: 'x' }));
    const ofClients = { LOGLOG_CLUSTER: 'a:1', LOGLOG_TOKEN: 't', LOGLOG_TLS_SERVER_NAME: 'a' };
    const configuration = new Configuration(new Command(), nodeOptions, processOptions);
    t.doesNotThrow(() => configuration.complete([], { ...variables, ...ofClients }));
    const ofServe = processOptions.map((option) => [variableName(option.name()), '1']);
    t.ok('node' in backendOf({}, Object.fromEntries(ofServe)));
    const passedOn = { LOGLOG_DATA_DIR: '/v', LOGLOG_ACCESS_FILE: '/a' };
    t.ok('node' in backendOf({ directory: '/v/log', access: '/a' }, passedOn));
  },
);

t.test('the address of a cluster under another name starts no private node', async (t) => {
  const refusal = { code: 'CONFIG_INVALID', message: /did you mean .*LOGLOG_CLUSTER\?/ };
  for (const name of 'URL URI HOST HOSTS ADDRESS ENDPOINT SERVER_URL BROKERS DSN'.split(' ')) {
    const variables = { [`LOGLOG_${name}`]: 'db1:7600' };
    t.throws(() => settingsOf({ directory: 'a' }, variables, '/'), refusal, name);
    t.ok('cluster' in backendOf({ cluster: 'db1:7600' }, variables), 'unless it is passed on');
  }
});

/** The options and variables of `open`. */
import type { Option } from 'commander';
import { Command } from 'commander';
import t from 'tap';
import { Configuration, variableOf } from '../../cli/serve/configuration.js';
import { nodeOptions } from '../../cli/serve/serve-options.js';
import { nodeOptionsOf } from '../../embed/directory/plan.js';
import type { OpenOptions } from '../../embed/open-settings.js';
import { settingsOf } from '../../embed/open-settings.js';

const samples: readonly (readonly [flags: RegExp, text: string])[] = [
  [/id=host/, 'n1=a:1, n2=b:2'],
  [/host:port,/, 'a:1, b:2'],
  [/advertise/, ' a:1 '],
  [/host:port/, '7600'],
  [/<duration>/, '1h30m'],
  [/<(bytes|size)>/, '1.5GB'],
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
  t.strictSame(backendOf(options, { LOGLOG_CLUSTER: 'a:1', LOGLOG_ID: 'n1' }), { node });
  t.strictSame(backendOf({ cluster: 'a:1' }, { LOGLOG_ID: 'n1' }), {
    cluster: 'a:1',
    identity: {},
  });
  t.ok('node' in backendOf({ temporary: true }, { LOGLOG_CLUSTER: 'a:1' }));
  t.strictSame(backendOf(options, {}, '/app/.next/standalone'), { node }, 'outlives a build');
});

t.test('mistakes are named', async (t) => {
  const { warnings } = settingsOf(
    {},
    { LOGLOG_PEER: 'secret', LOGLOG_RETAIN_AGE: '90', LOGLOG_SERVICE_HOST: 'a' },
    '/',
  );
  t.strictSame(warnings, [
    'open ignores the environment variable LOGLOG_PEER',
    'LOGLOG_RETAIN_AGE has no unit and is read as 90 seconds',
  ]);
  for (const [options, variables, message] of [
    [{}, { LOGLOG_RETAIN_BYTES: 'much' }, /^LOGLOG_RETAIN_BYTES: invalid size/],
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

t.test('a variable that a byte order mark hides is reported', async (t) => {
  const { warnings } = settingsOf({}, { '\uFEFFLOGLOG_PEERS': 'n1=a:1' }, '/');
  t.match(warnings.join(), /variable LOGLOG_PEERS; .* byte order mark/);
});

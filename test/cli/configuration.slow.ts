import { Command, Option } from 'commander';
import { mkdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { Configuration, variableOf } from '../../cli/serve/configuration.js';
import { nodeOptions, processOptions } from '../../cli/serve/serve-options.js';
import { serveCommand } from '../../cli/serve/serve.js';
import { checkNode } from '../../server/index.js';
import { TestAuthority } from '../support/certificates.js';
import { temporaryDirectory } from '../support/temporary.js';
import { readText } from '../project/repository.js';
import { Shell } from './shell.js';

/** What each kind of value looks like. */
const examples: Readonly<Record<string, string>> = {
  '': 'true',
  '<id>': 'n1',
  '<name>': 'one',
  '<directory>': 'data',
  '<file>': 'a.pem',
  '<host:port>': '127.0.0.1:1',
  '[host:port]': '127.0.0.1:2',
  '<host:port,...>': '127.0.0.1:3,127.0.0.1:4',
  '<id=host:port,...>': 'n1=127.0.0.1:5,n2=127.0.0.1:6',
  '<origin,...>': 'https://a.example,https://b.example',
  '<size>': '100GB',
  '<bytes>': '48MiB',
  '<duration>': '7s',
  '<count>': '2',
  '<number>': '12345',
  '<level>': 'error',
  '<url>': 's3://bucket/prefix',
};

const exampleOf = ({ flags }: Option) => examples[/[<[].*|$/.exec(flags)?.[0] ?? ''] ?? flags;

interface Given {
  readonly args?: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
  readonly file?: string | Buffer;
}

/** The settings of `loglog serve` under a command line, variables and a file. */
async function configured(t: Test, { args = [], variables = {}, file }: Given) {
  const command = new Command().exitOverride().configureOutput({ outputError: () => undefined });
  const configuration = new Configuration(command, nodeOptions, processOptions);
  const path = join(t.testdir({}), 'loglog.yaml');
  if (file !== undefined) await writeFile(path, file);
  command.parse([...args, ...(file === undefined ? [] : ['--config', path])], { from: 'user' });
  configuration.complete([], variables);
  // The directory is another one in each test.
  const lines = configuration.lines().map((line) => line.replace(path, 'FILE'));
  return {
    values: configuration.valuesOf(nodeOptions),
    flags: command.opts(),
    lines,
    warnings: configuration.warnings(variables),
  };
}

t.test('every flag of serve is also a variable and a key, with the same meaning', async (t) => {
  const about = new Set(['config', 'check']);
  const options = serveCommand().options.filter((option) => !about.has(option.name()));
  t.ok(options.length > 20, 'there are such flags');
  for (const option of options) {
    const [name, text] = [option.name(), exampleOf(option)];
    const args = option.isBoolean() ? [`--${name}`] : [`--${name}`, text];
    const byFlag = (await configured(t, { args })).flags;
    const variable = `LOGLOG_${name.toUpperCase().replaceAll('-', '_')}`;
    const byVariable = await configured(t, { variables: { [variable]: text } });
    t.same(byVariable.flags, byFlag, variable);
    const { config: _, ...byKey } = (await configured(t, { file: `${name}: ${text}` })).flags;
    t.same(byKey, byFlag, `${name} in the file`);
  }
});

t.test('a flag wins over a variable, that over the file, and that over the default', async (t) => {
  const file = 'retain-bytes: 1GB\nretain-age: 1d\nstaged-age: 1m\n';
  const variables = { LOGLOG_RETAIN_BYTES: '2GB', LOGLOG_RETAIN_AGE: '2d', LOGLOG_JOIN: '' };
  const { values, lines } = await configured(t, {
    args: ['--retain-bytes', '3GB'],
    variables,
    file,
  });
  t.same(values, { retainBytes: 3e9, retainAgeMs: 2 * 86_400_000, stagedAgeMsMax: 60_000 });
  const shown = lines.map((line) => line.replace(/ +/g, ' '));
  for (const line of [
    'retain-bytes: 3GB # --retain-bytes',
    'retain-age: 2d # LOGLOG_RETAIN_AGE',
    'staged-age: 1m # FILE:3',
    'reference-wait: 20ms # default',
  ]) {
    t.ok(shown.includes(line), line);
  }
});

t.test('a file has lists and maps where a flag has commas, and may be JSON', async (t) => {
  const peers = { n1: '127.0.0.1:1', n2: '[::1]:2', n3: 'c:3' };
  const join = ['127.0.0.1:1', 'b:2'];
  const yaml = `
peers:
  n1: 127.0.0.1:1
  n2: '[::1]:2'
  n3: c:3
join: [127.0.0.1:1, b:2]
retain-age: 90s
streams: false
`;
  for (const file of [
    yaml,
    JSON.stringify({ peers, join, 'retain-age': '90s', streams: false }),
    'peers: n1=127.0.0.1:1,n2=[::1]:2,n3=c:3\njoin:\n- 127.0.0.1:1\n- b:2\nretain-age: 90s',
  ]) {
    const { values, flags, lines } = await configured(t, { file });
    t.same(values, { peers, join, retainAgeMs: 90_000 });
    t.equal(flags['streams'], undefined);
    t.same((await configured(t, { file: lines.join('\n') })).values['peers'], peers, 'as printed');
  }
});

t.test('the documented file is valid', async (t) => {
  const page = readText('docs/reference/configuration.md');
  const [, file = ''] = /^```yaml\n([^]*?)^```$/m.exec(page) ?? [];
  const { values } = await configured(t, { file });
  t.match(values, { id: 'n1', clusterName: 'orders', peers: { n3: 'db3.example.com:7601' } });
});

t.test('a mistake in a file is found with its line, and the key that was meant', async (t) => {
  const wrong: Readonly<Record<string, RegExp>> = {
    'retain-byte: 1GB': /:2: unknown key 'retain-byte'; did you mean retain-bytes\?/,
    'retainAge: 1d': /:2: unknown key 'retainAge'; did you mean retain-age\?/,
    'colour: red': /:2: unknown key 'colour'; see 'loglog serve --help'/,
    'config: other.yaml': /:2: unknown key 'config'/,
    'id: n2': /:2: 'id' is already set at .*:1$/,
    'retain-bytes: [1GB]': /:2: 'retain-bytes' must be a single value, <size>/,
    'retain-bytes: true': /:2: 'retain-bytes' must be a single value/,
    'retain-bytes:': /:2: 'retain-bytes' must be a single value/,
    'retain-bytes: lots': /:2: invalid size 'lots'/,
    'log-level: loud': /:2: .*debug, info/,
    'join: { n1: a:1 }': /:2: 'join' must be <host:port,...> or a list/,
    'peers: { n1: [a:1] }': /:2: 'peers' must be <id=host:port,...>, a list .*, or a mapping/,
    'listen: [::1]:7600': /line 2 has an IPv6 address that needs quotes/,
    'data:\u00a0here': /line 2 contains a no-break space/,
    'data: \u201chere\u201d': /line 2 has typographic quotes/,
    '```': /line 2 is a Markdown code fence/,
    'id: "n1': /:2: .*quote/,
  };
  for (const [line, message] of Object.entries(wrong)) {
    await t.rejects(configured(t, { file: `id: n1\n${line}` }), {
      code: 'CONFIG_INVALID',
      message,
    });
  }
  await t.rejects(configured(t, { file: 'just text' }), /must be a mapping/);
  await t.rejects(configured(t, { args: ['--config', 'missing.yaml'] }), /ENOENT.*missing.yaml/);
  const variables = { LOGLOG_RETAIN_AGE: 'long' };
  await t.rejects(configured(t, { variables }), /^LOGLOG_RETAIN_AGE: invalid age 'long'/);
});

t.test('a switch is on or off, and options of a call may be in groups', async (t) => {
  const named = {
    'tls.key': new Option('--tls-key <file>'),
    insecure: new Option('--insecure'),
  };
  const valuesUnder = (variables: Record<string, string>) => {
    const configuration = new Configuration(new Command(), named, []);
    configuration.complete([], variables);
    return configuration.valuesOf(named);
  };
  t.equal(variableOf(named['tls.key']), 'LOGLOG_TLS_KEY');
  t.same(valuesUnder({ LOGLOG_TLS_KEY: 'a', LOGLOG_INSECURE: 'true' }), {
    tls: { key: 'a' },
    insecure: true,
  });
  t.same(valuesUnder({ LOGLOG_INSECURE: 'false' }), { insecure: undefined });
  t.throws(() => valuesUnder({ LOGLOG_INSECURE: 'maybe' }), /use true or false, not 'maybe'/);
});

t.test('a check reads the certificate and the rights', async (t) => {
  const authority = await TestAuthority.create(t, 'one');
  const peers = { n1: '127.0.0.1:1', n2: '127.0.0.1:2', n3: '127.0.0.1:3' };
  const options = { id: 'n1', clusterName: 'one', directory: t.testdir({}), peers };
  const tls = await authority.nodes('n1');
  await checkNode({ ...options, tls });
  const missing = { ...tls, key: 'missing.pem' };
  await t.rejects(checkNode({ ...options, tls: missing }), /--tls-key.*missing\.pem/);
  await t.rejects(
    checkNode({ ...options, tls: await authority.nodes('n2') }),
    /loglog:..one.node.n1;/,
  );
  await t.rejects(checkNode({ ...options, tls, access: 'missing.yaml' }), /missing\.yaml/);
});

t.test('serve --check says whether a node could be started, and starts none', async (t) => {
  const data = join(t.testdir({ file: 'no directory' }), 'data');
  const file = join(t.testdirName, 'loglog.json');
  const settings = { id: 'n1', 'cluster-name': 'one', data, listen: '127.0.0.1:1' };
  await writeFile(file, JSON.stringify(settings));
  const check = (...args: string[]) =>
    new Shell().run(['serve', '--config', file, '--check', ...args]);
  const fine = await check();
  t.equal(fine.status, 0);
  t.match(
    fine.stdout.toString(),
    /^id: n1 +# .*loglog\.json:1\n[^]*\nthe configuration of n1 is valid/,
  );
  for (const [args, reason] of [
    [['--peers', 'n1=127.0.0.1:2,n2=127.0.0.1:3'], /use an odd number of nodes/],
    [['--data', join(t.testdirName, 'file')], /ENOTDIR/],
    [['--data', t.testdirName], /contains file; use an empty directory/],
  ] as const) {
    const { status, stderr } = await check(...args);
    t.equal(status, 2, args.join(' '));
    t.match(stderr, reason);
  }
});

t.test('common spellings are accepted, with surrounding whitespace', async (t) => {
  const variables = {
    LOGLOG_ID: 'n1\r',
    LOGLOG_RETAIN_AGE: '30d\r',
    LOGLOG_JOIN: '\r',
    LOGLOG_INSECURE: '1',
    LOGLOG_LOG_LEVEL: 'WARN',
  };
  const text = '\ufeffdata: ~/loglog\r\nretain-free: 0\r\nreference-wait: 0\r\nstreams: 4438\r\n';
  const { values, flags, warnings } = await configured(t, {
    variables,
    file: Buffer.from(text, 'utf16le'),
  });
  t.strictSame(values, {
    id: 'n1',
    directory: join(homedir(), 'loglog'),
    insecure: true,
    retainAgeMs: 30 * 86_400_000,
    retainFreeBytes: 0,
    referenceWaitMs: 0,
  });
  t.has(flags, { logLevel: 'warn', streams: '127.0.0.1:4438' });
  t.same(warnings, []);
  await t.rejects(configured(t, { file: '{\n// node\n"id": "n1"\n}' }), /line 2 has a \/\/ /);
});

t.test('a timer without a unit and an unknown variable cause warnings', async (t) => {
  const harmless = [
    'PORT',
    'SERVICE_HOST',
    'PEERS_SERVICE_PORT_GRPC',
    'PORT_7600_TCP_ADDR',
    'TOKEN',
  ];
  const variables = Object.fromEntries(
    [...harmless, 'REGION'].map((name) => [`LOGLOG_${name}`, '30d']),
  );
  const { warnings, lines } = await configured(t, { variables, file: 'staged-age: 90' });
  t.equal(warnings.length, 2);
  t.match(warnings, [
    /unknown environment variable LOGLOG_REGION/,
    /:1: staged-age has no unit and is read as 90 seconds/,
  ]);
  t.match(lines.join('\n'), /^staged-age: 90s /m);
});

t.test('an interval that bounds a loss needs a unit in every source', async (t) => {
  const refusal = /add a unit, as in 60000ms/;
  await t.rejects(configured(t, { file: 'archive-interval: 60000' }), refusal);
  await t.rejects(configured(t, { variables: { LOGLOG_ARCHIVE_INTERVAL: '60000' } }), refusal);
});

t.test('a data directory that 0.1.0 created under a literal ~ stays in use', async (t) => {
  const directory = await temporaryDirectory(t);
  await mkdir(join(directory, '~', 'loglog'), { recursive: true });
  const previous = process.cwd();
  process.chdir(directory);
  const { values, warnings } = await configured(t, { file: 'data: ~/loglog' }).finally(() =>
    process.chdir(previous),
  );
  t.equal(values['directory'], '~/loglog');
  t.match(warnings, [/not the home directory/]);
});

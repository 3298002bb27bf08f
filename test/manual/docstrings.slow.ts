/**
 * The examples in the docstrings of the public API run as they are. One that does not begin with an
 * import continues with a connected `client`, or with a `counter`, as the docstring of its class says.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Client } from '../../client/client.js';
import { Logs } from '../../client/logs.js';
import { Cursor } from '../../client/read/cursor.js';
import { Writer } from '../../client/write/writer.js';
import * as loglog from '../../index.js';
import { Keys } from '../../records/keys/keys.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { readText } from '../project/repository.js';
import { docstringExamples, runSnippet } from '../project/snippets.js';

const files = [
  'index.ts',
  'embed/embedded-node.ts',
  'embed/open.ts',
  'client/connect.ts',
  'client/client.ts',
  'client/logs.ts',
  'client/read/cursor.ts',
  'client/write/writer.ts',
  'machine/machine.ts',
  'machine/sqlite/sqlite-store.ts',
  'proto/errors.ts',
  'streams/streams.ts',
  'records/keys/keys.ts',
  'records/locks/locks.ts',
  'records/jobs/bullmq/index.ts',
];
const examples = files.flatMap((file) =>
  docstringExamples(readText(file)).map((example) => ({ ...example, file })),
);

const connected =
  "import { connect } from '@loglog/loglog';\nconst client = await connect('localhost:7600');\n";

/** Those of a machine continue with the one of its class. */
const counting = `import { connect, Machine } from '@loglog/loglog';
const client = await connect('localhost:7600');
const apply = ({ command, store }) => {
  const value = (store.get('value') ?? 0) + Number(command);
  store.set('value', value);
  return value;
};
const counter = await Machine.open(client, { name: 'counter', apply });
`;

const streaming = `import { connect, Streams } from '@loglog/loglog';
const client = await connect('localhost:7600');
const streams = await Streams.open(client, { authorize: () => true });
await streams.create('orders', { contentType: 'application/json' });
`;

const withKeys = `import { open } from '@loglog/loglog';
const { client, keys, close } = await open({ temporary: true });
`;

const surroundings: Record<string, readonly [before: string, after: string]> = {
  'machine/machine.ts': [counting, 'await counter.close();\n'],
  'records/keys/keys.ts': [withKeys, 'await close();\n'],
  'streams/streams.ts': [streaming, 'await streams.close();\n'],
};

/** Node.js has it from 22.13 on. */
const hasSqlite = await import(String('node:sqlite')).then(
  () => true,
  () => false,
);

function functionsIn(owner: object): string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(owner))
    .filter(([name, { value }]) => typeof value === 'function' && name !== 'constructor')
    .map(([name]) => name);
}

t.test('every public function, class and method has an example', async (t) => {
  const named = new Set(examples.map(({ name }) => name));
  const classes = [Client, Logs, Writer, loglog.Node, loglog.Machine, loglog.Streams];
  const wanted = [
    ...functionsIn(loglog),
    ...classes.flatMap((each) => [each.name, ...functionsIn(each.prototype)]),
    ...[Cursor, Keys].flatMap((each) => functionsIn(each.prototype)),
    ...functionsIn(loglog.Node),
    ...functionsIn(loglog.Machine),
    ...functionsIn(loglog.Streams),
  ];
  t.same(
    wanted.filter((name) => !named.has(name)),
    [],
  );
});

t.test('every example runs', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const addresses = {
    'localhost:7600': cluster.node('n1').address,
    'db4.example.com:7601': await cluster.joinNode('n4'),
  };
  const directory = t.testdir({});
  const modules: string[] = [];
  for (const { name, code, file } of examples) {
    if (name === 'sqliteStore' && !hasSqlite) continue;
    const module = `${modules.length}-${name}.mjs`;
    const [before, after] = surroundings[file] ?? [connected, ''];
    let program = code.startsWith('import')
      ? code
      : `${before}${code}${after}await client.close();\n`;
    for (const [given, real] of Object.entries(addresses)) program = program.replace(given, real);
    await writeFile(join(directory, module), program);
    modules.push(module);
  }
  // One process for all: they take turns, since some open the same data directory.
  const code = modules
    .map((module) => `await import('./${module}');\nconsole.log('ran ${module}');\n`)
    .join('');
  const { exitCode, stdout, stderr } = await runSnippet(
    { language: 'js', code },
    directory,
    150_000,
  );
  t.equal(exitCode, 0, 'exit code', { stdout, stderr });
  t.same(
    modules.filter((module) => !stdout.includes(`ran ${module}\n`)),
    [],
  );
});

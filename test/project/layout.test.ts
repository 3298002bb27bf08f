/** The shape of the house: who may import whom, and what no source file may hold. */
import t from 'tap';
import type { Import } from './imports.js';
import {
  codeOf,
  cycles,
  danglingImports,
  entryFiles,
  importGraph,
  importsIn,
  reachable,
  sourceFiles,
} from './imports.js';
import { filesBelow, readText } from './repository.js';

/** The first line that fits a file says what it may import; nothing else may import anything. */
const directions: readonly (readonly [of: RegExp, mayImport: RegExp])[] = [
  [/^proto\//, /^proto\//],
  [/^common\//, /^(proto|common)\//],
  [/^server\/raft\//, /^server\/raft\//],
  [/^server\/disk\//, /^(proto|common|server\/disk)\//],
  [/^server\/log\//, /^(proto|common|server\/(log|disk))\//],
  [/^server\/access\//, /^(proto|common|server\/access)\//],
  [/^server\/api\//, /^(proto|common|server\/api)\//],
  [/^server\/observe\//, /^(proto|common|server\/observe)\//],
  [/^server\/settings\//, /^(proto|common|server\/settings)\//],
  [/^server\/identity\//, /^(proto|common|server\/(identity|settings|log|disk))\//],
  [/^server\/peers\//, /^(proto|common|server\/(peers|identity|log))\//],
  [/^server\/repair\//, /^(proto|common|server\/(repair|peers|identity|settings|log|disk))\//],
  [/^server\/archive\//, /^(proto|common|server\/(archive|log|disk))\//],
  [/^server\/replica\//, /^(proto|common|server\/(?!api|observe|offline|node))/],
  [
    /^server\/offline\//,
    /^(proto|common|server\/(offline|archive|replica|repair|identity|settings|log|disk|raft))\//,
  ],
  [/^server\/(node\/|[^/]+$)/, /^(proto|common|server)\//],
  [/^client\//, /^(proto|common|client)\//],
  [/^machine\//, /^(proto|common|client|machine)\//],
  [/^host\//, /^(proto|common|client|machine|host)\//],
  [/^testing\//, /^(proto|common|server|client|machine|testing)\//],
  [
    /^streams\/(checks\/|http\/|socket-io\/|(streams|streams-options|open-streams|resumable)\.ts$)/,
    /^(proto|common|client|machine|host|streams)\//,
  ],
  [
    /^streams\/(api\/|routing\/|shards\/|workers\/|service\/stream-service)/,
    /^(proto|common|client|machine|host|streams\/(?!http))/,
  ],
  [
    /^streams\/service\//,
    /^(proto|common|client|machine|host|streams\/(?!http|api|routing|shards|workers))/,
  ],
  [/^streams\/tiering\//, /^(proto|common|client|machine|streams\/(tiering|state)\/)/],
  [/^streams\/entry-decoder\.ts$/, /^(proto|common|machine|streams\/state\/)/],
  [/^streams\/reply-status\.ts$/, /^(proto|streams\/state)\//],
  [/^streams\/state\//, /^(proto|common\/stream-names|machine|streams\/state\/)/],
  [/^records\/core\//, /^((proto\/copies|host\/versions)\.ts$|(machine|records\/core)\/)/],
  [
    /^records\/(keys|locks)\/(operations|encoded-value)\.ts$/,
    /^records\/(core\/|keys\/encoded-value\.ts$)/,
  ],
  [/^records\/jobs\/state\//, /^records\/(core|jobs\/state)\//],
  [
    /^records\/(machine|command|operations|operation-traits)\.ts$/,
    /^(machine\/|records\/(core\/|jobs\/state\/|command|(\w+\/)?operation))/,
  ],
  [
    /^records\/service\//,
    /^((proto|common|client|machine|host)\/|records\/(core\/|jobs\/state\/|service\/|machine|command|operation))/,
  ],
  [/^records\/keys\//, /^((proto|common|client|machine|host)\/|records\/(?!jobs\/))/],
  [/^records\/locks\//, /^((proto|common|client)\/|records\/(?!jobs\/|keys\/))/],
  [/^records\//, /^(proto|common|client|machine|host|records)\//],
  // Not server/index.ts: an HTTP thread runs no node, and must not load one.
  [
    /^cli\/serve\/http-thread/,
    /^((cli|client|proto|common|embed\/(link|thread))\/|(server\/(index|node\/streams-security)|index)\.ts$)/,
  ],
  // An erasure runs a replica of streams that no node has.
  [/^cli\/commands\/erase\//, /^(cli|client|proto|common|host|streams\/service)\//],
  // Salvage reads the stores of a stopped node.
  [/^cli\/commands\/salvage\//, /^((cli|proto|common|machine|streams)\/|server\/index\.ts$)/],
  [
    /^cli\//,
    /^((cli|console|client|proto|common)\/|(server\/index|streams\/(checks\/[\w-]+|entry-decoder|state\/json-syntax)|records\/inspector|embed\/(intended-node|machines|restored|restore-marker|start-node|directory\/(connect|served-directory|stopped))|index)\.ts$)/,
  ],
  [
    /^console\//,
    /^((proto|common|client|streams|console\/backend)\/|(server\/index|records\/inspector)\.ts$)/,
  ],
  // Not only server/index.ts: a process or thread that runs no node must not load one.
  [/^embed\//, /^(proto|common|client|machine|host|streams|records|embed|server)\//],
  [/^index\.ts$/, /^(proto|common|server|client|machine|host|streams|records|embed)\//],
];
/** The words that all of the server shares: types, and the number of the first incarnation. */
const sharedTypes = 'server/raft/types.ts';

function allowed(path: string, { own, target }: Import): boolean {
  if (!own) return !path.startsWith('server/raft/');
  if (path.startsWith('server/') && target === sharedTypes) return true;
  const direction = directions.find(([of]) => of.test(path));
  return direction !== undefined && direction[1].test(target);
}

function forbiddenImports(graph: ReadonlyMap<string, readonly Import[]>): string[] {
  return [...graph].flatMap(([path, imports]) =>
    imports.filter((each) => !allowed(path, each)).map(({ target }) => `${path} -> ${target}`),
  );
}

/** Files that may do I/O: those that the linter exempts from its ban on timers, files and sockets. */
const { overrides } = JSON.parse(readText('.oxlintrc.json')) as {
  overrides: { excludeFiles?: string[] }[];
};
const worldly = overrides
  .flatMap(({ excludeFiles = [] }) => excludeFiles)
  .map((pattern) => pattern.replace('**', ''));
const worldlyWords =
  /\bDate\.now\b|\bnew Date\(\)|\bMath\.random\b|\bperformance\b|\bset(Timeout|Interval|Immediate)\(|\bprocess\.|\brandom(Bytes|Int|UUID|FillSync|Fill)\b|from 'node:(fs|net|http2?|timers|child_process|worker_threads|os|dns)\b/;

function isDeterministic(path: string): boolean {
  const inside = /^(common|proto|server|client|machine|host|streams|records)\//.test(path);
  return inside && !worldly.some((exception) => path.startsWith(exception));
}

/** Lines, with their place, that match. */
function linesWith(path: string, text: string, pattern: RegExp): string[] {
  return text
    .split('\n')
    .flatMap((line, i) => (pattern.test(line) ? [`${path}:${i + 1}: ${line.trim()}`] : []));
}

t.test('the entries are there and every import finds its file', async (t) => {
  const graph = importGraph();
  for (const entry of entryFiles) t.ok(graph.has(entry), entry);
  t.same(danglingImports(graph), []);
});

t.test('imports go only where the table allows', async (t) => {
  t.same(forbiddenImports(importGraph()), []);
});

t.test('no file imports itself by way of others', async (t) => {
  t.same(cycles(importGraph()), []);
});

t.test('every source file is reached from an entry', async (t) => {
  const graph = importGraph();
  const alive = reachable(graph, entryFiles);
  t.same(
    [...graph.keys()].filter((path) => !alive.has(path)),
    [],
  );
});

t.test('what a simulator runs names no clock, chance, file or socket', async (t) => {
  const found = sourceFiles()
    .filter(isDeterministic)
    .flatMap((path) => linesWith(path, codeOf(readText(path)), worldlyWords));
  t.same(found, []);
});

t.test('nor does it import what does', async (t) => {
  const found = [...importGraph()]
    .filter(([path]) => isDeterministic(path))
    .flatMap(([path, imports]) =>
      imports
        .filter(({ own, typeOnly }) => own && !typeOnly)
        .filter(({ target }) => !isDeterministic(target))
        .map(({ target }) => `${path} -> ${target}`),
    );
  // The option `directory` asks for a real disk. Simulations pass `store` instead.
  t.same(found, ['machine/machine-options.ts -> machine/level/level-disk.ts']);
});

function filesWith(pattern: RegExp): string[] {
  return sourceFiles().filter((path) => pattern.test(codeOf(readText(path))));
}

t.test('one function starts a node, and one class opens its machines', async (t) => {
  t.same(filesWith(/\bServerNode\.start\(|\bnew Machines\(/), ['embed/start-node.ts']);
  t.same(filesWith(/\bnew RecordHost\(/), ['embed/machines.ts']);
  t.same(filesWith(/\b(Node\.start|Machine\.open)(<\w+>)?\(/), []);
});

t.test(
  'symbol keys are only for the internal interface and for copies of the package',
  async (t) => {
    t.same(filesWith(/\bSymbol(\.for)?\(['`]@?loglog/).toSorted(), [
      'client/internal.ts',
      'common/abort-listeners.ts',
      'proto/copies.ts',
    ]);
  },
);

t.test('no line is left for later', async (t) => {
  // In two parts, so that this file does not find itself.
  const words = ['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX'].map((word) => `\\b${word}\\b`);
  const marks = ['@ts-' + 'ignore', 'lint-' + 'disable', 'as ' + 'any\\b', '\\.on' + 'ly\\('];
  const pattern = new RegExp([...words, ...marks].join('|'));
  const files = [...sourceFiles(), ...filesBelow('test', '.ts'), ...filesBelow('scripts', '.mjs')];
  for (const path of files) {
    const text = readText(path);
    t.same(linesWith(path, text, pattern), [], path);
  }
});

t.test('what a test draws follows from a seed', async (t) => {
  // test/support/seeds.ts hands fast-check on, with the seed of the run.
  const chance = /\bMath\.random\b|\brandom(Bytes|Int|UUID)\b|from 'fast-check'/;
  const found = filesBelow('test', '.test.ts')
    .filter((path) => path !== 'test/project/layout.test.ts')
    .flatMap((path) => linesWith(path, readText(path), chance));
  t.same(found, []);
});

t.test('the rules above find what they look for', async (t) => {
  const graph = (files: Record<string, string>): Map<string, Import[]> =>
    new Map(Object.entries(files).map(([path, text]) => [path, importsIn(path, text)]));
  t.same(
    forbiddenImports(
      graph({
        'server/raft/a.ts': "import x from 'ws';\nimport type { B } from './b.js';",
        'server/log/a.ts': "import {\n  x,\n} from '../raft/raft.js';\nimport '../replica/b.js';",
        'server/api/a.ts': "import type { T } from '../raft/types.js';\nimport '../node.js';",
        'proto/a.ts': "export * from '../client/a.js';",
        'client/a.ts': "const x = await import('../server/log/a.js');",
        'cli/a.ts':
          "// import '../server/node.js';\nimport { type A, b } from '../server/node.js';",
        'other/a.ts': "import '../proto/a.js';",
      }),
    ),
    [
      'server/raft/a.ts -> ws',
      'server/log/a.ts -> server/raft/raft.ts',
      'server/log/a.ts -> server/replica/b.ts',
      'server/api/a.ts -> server/node.ts',
      'proto/a.ts -> client/a.ts',
      'client/a.ts -> server/log/a.ts',
      'cli/a.ts -> server/node.ts',
      'other/a.ts -> proto/a.ts',
    ],
  );
  const circle = graph({
    'cli/a.ts': "import './b.js';\nimport './d.js';",
    'cli/b.ts': "import './c.js';",
    'cli/c.ts': "import type { A } from './a.js';",
    'cli/d.ts': "import './c.js';",
    'cli/e.ts': "import './a.js';",
  });
  t.same(cycles(circle), ['cli/a.ts', 'cli/b.ts', 'cli/c.ts', 'cli/d.ts']);
  t.same([...reachable(circle, ['cli/b.ts'])].sort(), [
    'cli/a.ts',
    'cli/b.ts',
    'cli/c.ts',
    'cli/d.ts',
  ]);
  t.same(danglingImports(graph({ 'proto/a.ts': "import './gone.js';\nimport './limits.js';" })), [
    'proto/a.ts imports proto/gone.ts',
  ]);
  t.match('setTimeout(f, 1)', worldlyWords);
  t.match('new Date()', worldlyWords);
  t.notMatch('new Date(header.timeMs)', worldlyWords);
  t.ok(isDeterministic('server/replica/raft-driver.ts'));
  t.notOk(isDeterministic('server/api/a.ts'));
});

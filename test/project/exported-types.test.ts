/** Every parameter and result type of a public function or method can be imported. The type of a field can be
 * reached by indexing. It reads the declaration files of the build. */
import { posix } from 'node:path';
import t from 'tap';
import type { OpenOptions } from '../../index.js';
import { open, Streams } from '../../index.js';
import { codeOf } from './imports.js';
import { readText } from './repository.js';

/** `path#Name`. */
type Declared = string;

const entryPoints = [...new Set(readText('package.json').match(/dist\/[^"*]+\.d\.ts/g))];

const textOf = (path: string): string => codeOf(readText(path));
const target = (path: string, specifier: string): string =>
  posix.join(posix.dirname(path), specifier).replace(/\.js$/, '.d.ts');

/** Follows imports and re-exports. Undefined for globals, type parameters and types of other packages. */
function resolve(path: string, name: string): Declared | undefined {
  if (declarationOf(`${path}#${name}`) !== undefined) return `${path}#${name}`;
  const text = textOf(path);
  const from = new RegExp(`\\{[^}]*\\b${name}\\b[^}]*\\} from '(\\.[^']+)'`).exec(text)?.[1];
  return from === undefined ? undefined : resolve(target(path, from), name);
}

function declarationOf(declared: Declared): string | undefined {
  const [path = '', name] = declared.split('#');
  const start = new RegExp(`^(export )?(declare )?(interface|type|class|function) ${name}\\b`);
  return textOf(path)
    .split(/^(?=[a-z])/m)
    .find((statement) => start.test(statement));
}

function exportsOf(path: string): Declared[] {
  const text = textOf(path);
  const listed = [...text.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(
    ([, names = '']) => names.match(/\w+/g) ?? [],
  );
  const own = text.match(/(?<=^export (declare )?(interface|type|class|function) )\w+/gm) ?? [];
  const all = [...text.matchAll(/^export \* from '([^']+)'/gm)];
  return [
    ...[...listed, ...own].flatMap((name) => resolve(path, name) ?? []),
    ...all.flatMap(([, from = '']) => exportsOf(target(path, from))),
  ];
}

/** A base type needs no name of its own, but its members are public. */
function typesIn(declared: Declared): Declared[] {
  const [path = ''] = declared.split('#');
  const text = (declarationOf(declared) ?? '')
    .replace(/^ {4}(readonly |get |static )?\[[a-z]\w*\].*(\n {5,}.*)*/gm, '')
    .replace(/^ +(readonly )?\w+\??: [^(\n]*$/gm, '')
    // Applications do not construct these classes, or use the environment of a client.
    .replace(/^ {4}(constructor\(|(readonly |get )environment\b).*/gm, '');
  const named = (part: string): Declared[] =>
    (part.match(/\b[A-Z]\w+\b(?!\??:)/g) ?? [])
      .flatMap((name) => resolve(path, name) ?? [])
      .filter((each) => each !== declared);
  const bases = /\b(?:interface|class) \w+(?:<.*?>)? (extends [^{]*)/.exec(text)?.[1] ?? '';
  const inherited = named(bases).flatMap(typesIn);
  return [...named(text.replace(bases, '').replace(/^export type [^(]*$/, '')), ...inherited];
}

/** The stores and the backend are passed straight to other libraries, and a pool comes from one, whose own interfaces describe them. */
const adapterTypes =
  /#(Factory|KeyvStore|TypedListeners|SessionStore|RateLimitStore|ThrottlerStorage|Pool|Connection)$/;

t.test('public signatures name only exported types', async (t) => {
  const exported = new Set(entryPoints.flatMap(exportsOf));
  const used = new Set([...exported].flatMap(typesIn));
  t.ok(used.has('dist/common/call-scope.d.ts#CallOptions'), 'the search works');
  t.strictSame(
    [...used].filter(
      (each) => !exported.has(each) && !each.includes('#Deprecated') && !adapterTypes.test(each),
    ),
    [],
  );
});

/** Returns the members of a class or interface, and of its bases, that an editor would show without a comment. */
function uncommentedIn(declared: Declared): string[] {
  const [path = '', name] = declared.split('#');
  const start = new RegExp(
    `^(export )?(declare )?(interface|class) ${name}\\b([^{]*)\\{$[^]*?^\\}`,
    'm',
  );
  const [body = '', , , , header = ''] = start.exec(readText(path)) ?? [];
  const members = body.matchAll(
    /(?<!\*\/)\n {4}(?:readonly |get |static )*(?!constructor)(\w+)[?(:<]/g,
  );
  const bases = (header.match(/\b[A-Z]\w+/g) ?? []).flatMap((base) => resolve(path, base) ?? []);
  return [
    ...[...members].map(([, member]) => `${name}.${member}`),
    ...bases.flatMap(uncommentedIn),
  ];
}

function hasComment(declared: Declared): boolean {
  const [path = '', name] = declared.split('#');
  const commented = `\\*/\n(export )?(declare )?(interface|type|class|function) ${name}\\b`;
  return new RegExp(commented).test(readText(path));
}

t.test('every exported type, class and function has a comment', async (t) => {
  t.notOk(hasComment('dist/proto/service.d.ts#ChangeMembersRequest'), 'the search works');
  t.strictSame(
    entryPoints.flatMap(exportsOf).filter((each) => !hasComment(each)),
    [],
  );
});

t.test('every public member has a comment', async (t) => {
  t.ok(uncommentedIn('dist/server/raft/types.d.ts#PeerState').length > 0, 'the search works');
  t.strictSame(entryPoints.flatMap(exportsOf).flatMap(uncommentedIn), []);
});

t.test('no public declaration has a default import, which needs esModuleInterop', async (t) => {
  const paths = new Set(entryPoints);
  for (const path of paths) {
    for (const [, from = ''] of textOf(path).matchAll(/(?:from |import\()['"](\.[^'"]+)/g))
      paths.add(target(path, from));
  }
  t.ok(paths.has('dist/proto/wire.d.ts'), 'the search works');
  t.strictSame(
    [...paths].filter((path) => /^import (type )?\w+(,| from)/m.test(textOf(path))),
    [],
  );
});

/** Checked by the compiler: `sum` and `names` would be `unknown` if they were not inferred from `initial`. */
export const inferred = [
  (log: never) =>
    Streams.open(log, {
      reducers: {
        'a/': { version: 1, initial: 0, reduce: (sum, price: number) => sum + price },
        'b/': { version: 1, initial: [''], reduce: (names, name) => [...names, String(name)] },
        'c/': null,
      },
    }),
  (options: OpenOptions) => open(options),
  () => open({ reducers: { '': { version: 1, initial: 0, reduce: (sum) => sum + 1 } } }),
];

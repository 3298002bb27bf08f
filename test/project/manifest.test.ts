/** The fields of package.json that repeat what the exports and the sources say. */
import { isBuiltin } from 'node:module';
import t from 'tap';
import { codeOf, importGraph, sourceFiles } from './imports.js';
import { readText } from './repository.js';

interface Manifest {
  readonly exports: Record<string, string | { readonly types: string }>;
  readonly typesVersions: unknown;
  readonly dependencies: Record<string, string>;
  readonly optionalDependencies: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
  readonly peerDependenciesMeta: unknown;
}

const manifest = JSON.parse(readText('package.json')) as Manifest;

t.test("typesVersions has every subpath, for TypeScript's node10 resolution", async (t) => {
  const subpaths = Object.entries(manifest.exports).flatMap(([path, target]) =>
    path === '.' || typeof target === 'string' ? [] : [[path.slice('./'.length), [target.types]]],
  );
  t.strictSame(manifest.typesVersions, { '*': Object.fromEntries(subpaths) });
});

/** Imports whose specifier is a variable, which the import graph does not have. */
const computedImports = { 'machine/sqlite/sqlite-database.ts': 'better-sqlite3' };

t.test("every imported package is declared, as Yarn's Plug'n'Play requires", async (t) => {
  t.strictSame(
    sourceFiles().filter((path) => /\bimport\(\s*[a-z`]/i.test(codeOf(readText(path)))),
    Object.keys(computedImports),
  );
  const imported = [...importGraph().values()]
    .flat()
    .filter(({ own, target }) => !own && !isBuiltin(target))
    .map(({ target }) => target.split('/', target.startsWith('@') ? 2 : 1).join('/'));
  const { dependencies, optionalDependencies, peerDependencies } = manifest;
  const declared = { ...dependencies, ...optionalDependencies, ...peerDependencies };
  const used = new Set([...imported, ...Object.values(computedImports)]);
  t.strictSame(
    [...used].filter((name) => !(name in declared)).toSorted(),
    ['@exodus/bytes', '@peculiar/x509'],
    'except those that the build bundles',
  );
});

t.test('every peer dependency is optional', async (t) => {
  const optional = Object.keys(manifest.peerDependencies).map((name) => [name, { optional: true }]);
  t.strictSame(manifest.peerDependenciesMeta, Object.fromEntries(optional));
});

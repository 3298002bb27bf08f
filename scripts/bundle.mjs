// Bundles what `open` loads, because Node.js spends more time on each module than on its code.
//
// - bundle/client.js has the modules of @loglog/loglog/client, and bundle/main.js the other modules of @loglog/loglog.
//   Their files in dist/ then only re-export from the bundle, so every entry point and test shares one copy of each class.
// - bundle/thread-main.js is the program of the node's worker thread, with its own copy of everything.
//
// Nothing is minified, and only the packages of inline-packages.mjs are included. The replaced files are kept in test/modules/ for the mutants.
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { inlinePackages } from './inline-packages.mjs';

/** @typedef {import('esbuild').Plugin} Plugin */
/** @typedef {{ path: string, names: [name: string, alias: string][] }} Place Where a module's exports are after bundling. */

/** @type {import('esbuild').BuildOptions} */
const shared = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
  sourcemap: true,
  sourcesContent: false,
  // Every module of a bundle is wanted, whatever package.json says of side effects.
  ignoreAnnotations: true,
  write: false,
  logLevel: 'error',
};

/** @param {string} dist */
export async function bundle(dist) {
  await inlinePackages(dist);
  const outdir = join(dist, 'bundle');
  const thread = await build({
    ...shared,
    entryPoints: { 'thread-main': join(dist, 'embed/thread/cached-main.js') },
    outdir,
    chunkNames: 'thread-[name]-[hash]',
    splitting: true,
  });
  const outputs = [...(thread.outputFiles ?? [])];
  /** @type {Map<string, Place>} */
  const places = new Map();
  for (const [name, entry] of Object.entries({ client: 'client/index.js', main: 'index.js' })) {
    const files = (await importedBy(join(dist, entry))).filter(
      // The consensus core stays as it is for the measurement of its coverage.
      (file) => !places.has(file) && !file.startsWith(join(dist, 'server', 'raft')),
    );
    outputs.push(...(await bundleModules(files, join(outdir, `${name}.js`), places)));
  }
  mkdirSync(outdir);
  for (const { path, text } of outputs)
    writeFileSync(path, path.endsWith('.js') ? withFunctionNames(withClassNames(text)) : text);
  for (const [file, place] of places) {
    const kept = join(dist, 'test', 'modules', `${relative(dist, file)}.txt`);
    mkdirSync(dirname(kept), { recursive: true });
    renameSync(file, kept);
    if (existsSync(`${file}.map`)) renameSync(`${file}.map`, kept.replace(/txt$/, 'map'));
    writeFileSync(file, reexport(place, dirname(file)));
  }
}

/**
 * The modules that are loaded with an entry point, in the order of their evaluation.
 *
 * @param {string} entry
 */
async function importedBy(entry) {
  const options = { ...shared, entryPoints: [entry], sourcemap: false, metafile: true };
  const { metafile } = await build(options);
  /** @type {Set<string>} */
  const seen = new Set();
  /** @type {(file: string) => string[]} */
  const visit = (file) => {
    if (seen.has(file)) return [];
    seen.add(file);
    const imports = (metafile?.inputs[file]?.imports ?? []).filter(
      ({ kind, external }) => kind === 'import-statement' && !external,
    );
    return [...imports.flatMap(({ path }) => visit(path)), resolve(file)];
  };
  return visit(relative(process.cwd(), entry).replaceAll(sep, '/'));
}

/**
 * Adds the files to `places`, which has those of the earlier bundles.
 *
 * @type {(files: string[], path: string, places: Map<string, Place>) => Promise<import('esbuild').OutputFile[]>}
 */
async function bundleModules(files, path, places) {
  const [outdir, earlier] = [dirname(path), new Map(places)];
  const lines = [];
  for (const file of files) {
    const exported = Object.keys(await import(pathToFileURL(file).href));
    /** @type {Place['names']} */
    const names = exported.map((name) => [name, `${name}$${places.size}`]);
    places.set(file, { path, names });
    const list = names.map(([name, alias]) => `${name} as ${alias}`).join(', ');
    lines.push(`export { ${list} } from ${JSON.stringify(specifier(file, outdir))};`);
  }
  /** @type {Plugin} */
  const boundary = {
    name: 'boundary',
    setup(builder) {
      builder.onResolve({ filter: /^\./ }, ({ path: given, resolveDir, kind, namespace }) => {
        if (namespace === 'earlier') return { path: given, external: true };
        const file = resolve(resolveDir, given);
        const isStatic = kind === 'import-statement';
        if (isStatic && earlier.has(file))
          return { path: specifier(file, outdir), namespace: 'earlier' };
        if (isStatic && places.has(file)) return { path: file };
        return { path: specifier(file, outdir), external: true };
      });
      builder.onLoad({ filter: /./, namespace: 'earlier' }, ({ path: given }) => ({
        contents: reexport(/** @type {Place} */ (earlier.get(resolve(outdir, given))), outdir),
      }));
    },
  };
  const stdin = { contents: lines.join('\n'), resolveDir: outdir };
  return (await build({ ...shared, stdin, outfile: path, plugins: [boundary] })).outputFiles ?? [];
}

/** @type {(place: Place, directory: string) => string} */
function reexport({ path, names }, directory) {
  const list = names.map(([name, alias]) => `${alias} as ${name}`).join(', ');
  return `export { ${list} } from '${specifier(path, directory)}';\n`;
}

/** @type {(file: string, directory: string) => string} */
function specifier(file, directory) {
  const path = relative(directory, file).replaceAll(sep, '/');
  return path.startsWith('.') ? path : `./${path}`;
}

/**
 * esbuild calls a class that refers to itself `_Name`, which `constructor.name` and stack traces would show.
 *
 * @param {string} code
 */
function withClassNames(code) {
  const names = [...code.matchAll(/^var (\w+) = class _\1\b/gm)].map(([, name]) => name);
  // The space keeps the columns of the source map.
  const inner = new RegExp(`(?<![\\w$.#])_(${names.join('|')})\\b`, 'g');
  return names.length === 0 ? code : code.replaceAll(inner, ' $1');
}

/**
 * esbuild numbers equal names, as in `open2`. An exported function gets its own name back.
 *
 * @param {string} code
 */
function withFunctionNames(code) {
  const renamed = [...code.matchAll(/^ {2}(([A-Za-z]+)\d+) as \2\$\d+/gm)]
    .filter(([, local]) => new RegExp(`^(async )?function\\*? ${local}\\(`, 'm').test(code))
    .map(([, local, name]) => `Object.defineProperty(${local}, 'name', { value: '${name}' });\n`);
  return code.replace('//# sourceMappingURL', (comment) => [...new Set(renamed), comment].join(''));
}

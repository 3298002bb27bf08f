// Copies a few packages, with their licenses, into the one module that uses each.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';

/**
 * The X.509 library needs the metadata functions of `Reflect`. Its bundle gets a private `Reflect` that has them, so that
 * the application's stays unchanged.
 *
 * @type {import('esbuild').Plugin}
 */
const privateReflect = {
  name: 'private-reflect',
  setup(builder) {
    const namespace = 'reflect';
    builder.onResolve({ filter: /^(reflect-metadata|private-reflect)$/ }, () => ({
      path: 'Reflect',
      namespace,
    }));
    builder.onLoad({ filter: /./, namespace }, () => ({
      contents: `
        export const Reflect = Object.create(globalThis.Reflect);
        Object.assign(Reflect, require('reflect-metadata/no-conflict'));`,
      resolveDir: builder.initialOptions.absWorkingDir ?? '',
    }));
  },
};

/** @param {string} dist */
export async function inlinePackages(dist) {
  // As a dependency, the decoder would add a dozen modules to every start, and its `engines` would make Yarn refuse the
  // oldest releases of Node.js that LogLog supports.
  await inline(dist, 'common/text.js', {});
  // As a dependency, the X.509 library would load over 100 modules, and keep its algorithms in the application's tsyringe
  // container, which an application may reset.
  await inline(dist, 'common/x509.js', {
    mainFields: ['module', 'main'],
    inject: ['private-reflect'],
    plugins: [privateReflect],
  });
}

/** @type {(dist: string, module: string, options: import('esbuild').BuildOptions) => Promise<void>} */
async function inline(dist, module, options) {
  const [root, file] = [dirname(dist), join(dist, module)];
  const { metafile, outputFiles } = await build({
    ...options,
    absWorkingDir: root,
    entryPoints: [file],
    bundle: true,
    platform: 'node',
    format: 'esm',
    metafile: true,
    write: false,
    logLevel: 'error',
  });
  const packages = Object.keys(metafile.inputs).flatMap(
    (input) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(input)?.[0] ?? [],
  );
  const notices = [...new Set(packages)].map((each) => noticeOf(join(root, each)));
  writeFileSync(file, [...notices, outputFiles[0]?.text].join('\n'));
}

/** @param {string} directory */
function noticeOf(directory) {
  const { name } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const license = readdirSync(directory).find((each) => /^licen[cs]e/i.test(each));
  if (license === undefined) throw new Error(`${name} has no license file`);
  const text = readFileSync(join(directory, license), 'utf8');
  return `/*! ${name}\n\n${text.replaceAll('*/', '* /')}\n*/`;
}

// Bundles console/web into a module, so that the server needs no files at run time.
import { buildSync } from 'esbuild';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, extname, join } from 'node:path';
import { buildRunbooks } from './build-runbooks.mjs';

const libraries = ['preact', 'uplot'];
const types = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};

export function buildConsole(root) {
  const notice = (name) =>
    `/*! ${name}\n\n${readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8')}\n*/`;
  const { outputFiles } = buildSync({
    absWorkingDir: join(root, 'console', 'web'),
    entryPoints: ['index.html', 'icon.svg', 'app.tsx', 'app.css'],
    loader: { '.html': 'copy', '.svg': 'copy' },
    banner: { js: libraries.map(notice).join('\n'), css: notice('uplot') },
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    outdir: 'bundle',
    write: false,
  });
  const files = [
    ...outputFiles.map(({ path, text }) => ({ path: basename(path), text })),
    ...buildRunbooks(root),
  ];
  const assets = files.map(({ path, text }) => [path, { type: types[extname(path)], text }]);
  writeFileSync(
    join(root, 'dist', 'console', 'backend', 'assets.js'),
    `export const assets = new Map(${JSON.stringify(assets)});\n`,
  );
}

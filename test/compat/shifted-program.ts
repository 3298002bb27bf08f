/** Stored data ages: keys expire, and a stream forgets a producer after a week. A node with this clock sees it as it was stored. */
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { current } from './releases.js';

/** The current `loglog`, with a wall clock that starts at `nowMs`. */
export async function programAt(t: Test, nowMs: number) {
  const root = await temporaryDirectory(t);
  const [program, shiftFile] = [join(root, 'loglog.mjs'), join(root, 'shift')];
  const setClock = async (timeMs: number): Promise<void> => {
    await writeFile(`${shiftFile}.new`, String(timeMs - Date.now()));
    await rename(`${shiftFile}.new`, shiftFile);
  };
  const modules = [
    new URL('../support/shifted-clock.js', import.meta.url),
    pathToFileURL(current.program),
  ];
  const imports = modules.map((url) => `await import(${JSON.stringify(url)});`).join('\n');
  const variable = `process.env.CLOCK_SHIFT_FILE = ${JSON.stringify(shiftFile)};`;
  await writeFile(program, `${variable}\n${imports}\n`);
  await setClock(nowMs);
  return { program, setClock };
}

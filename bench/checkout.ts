/** Loads the package of another built checkout, for paired benchmarks. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Imports a specifier such as `@loglog/loglog/bullmq` through the exports of that checkout. */
export function importFrom(checkout: string, specifier: string): Promise<unknown> {
  const file = createRequire(resolve(checkout, 'package.json')).resolve(specifier);
  return import(pathToFileURL(file).href);
}

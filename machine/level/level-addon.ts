/**
 * Loads LevelDB, and keeps it loaded. Node.js unloads an addon with the last worker thread that uses it, but LevelDB's
 * compaction thread never ends. Each later worker would start another, and leave it waiting in code that is gone.
 */
import Module from 'node:module';
import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import type { ClassicLevel } from 'classic-level';
import { LogLogError } from '../../proto/errors.js';

/** RTLD_NODELETE, which `os.constants` lacks. Windows has no such flag. */
const noDeleteFlags: Partial<Record<NodeJS.Platform, number>> = {
  linux: 0x1000,
  freebsd: 0x1000,
  darwin: 0x80,
};

const addonPath = /classic-level.*\.node$/;

let mayBeUnloaded = !isMainThread && !('deno' in process.versions || 'bun' in process.versions);

/** An optional dependency: state in memory does not need it. Throws CONFIG_INVALID. */
export async function loadLevel(): Promise<typeof ClassicLevel> {
  const { ClassicLevel: Level } = await import('classic-level').catch((cause: unknown) => {
    const message =
      'a store on disk requires the package classic-level; install it, and exclude it from bundling ' +
      "(in esbuild, pass --external:classic-level; in Next.js, set serverExternalPackages: ['@loglog/loglog'])";
    throw new LogLogError('CONFIG_INVALID', message, { cause });
  });
  if (mayBeUnloaded) keepLoaded();
  mayBeUnloaded = false;
  return Level;
}

/** Opening a library that is loaded only adds the flag to it. */
function keepLoaded(): void {
  const flag = noDeleteFlags[process.platform];
  if (flag === undefined) return;
  // This is `require.cache`, which bundlers would replace with their own.
  const loaded = Object.keys(Object(Reflect.get(Module, '_cache')));
  try {
    for (const path of loaded.filter((each) => addonPath.test(each)))
      process.dlopen({ exports: {} }, path, constants.dlopen.RTLD_LAZY | flag);
  } catch {
    // The store works without it.
  }
}

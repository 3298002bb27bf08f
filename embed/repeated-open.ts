/** Refuses a further call of `open` in one process that would not get what it asks for. */
import { isDeepStrictEqual } from 'node:util';
import { sharedAcrossCopies } from '../proto/copies.js';
import { LogLogError } from '../proto/errors.js';
import type { DirectorySettings } from './directory/attach.js';
import { safeguardsIn } from './directory/shared-options.js';
import type { Backend } from './open-settings.js';

/** The data directory that each relative path has last led to. */
const resolvedPaths = sharedAcrossCopies('resolvedPaths', () => new Map<string, string>());

/**
 * Call before an instance starts. After `process.chdir`, the relative path of an instance in `open` leads to another
 * directory. Throws CONFIG_INVALID.
 */
export function claimRelativePath(backend: Backend, open: ReadonlyMap<string, unknown>): void {
  if (!('directory' in backend) || backend.relativePath === undefined) return;
  const { directory, relativePath } = backend;
  const first = resolvedPaths.get(relativePath);
  if (first !== undefined && open.has(first)) {
    const message = `the working directory has changed, so ${relativePath} now means ${directory}, but this process has ${first} open; set directory (LOGLOG_DATA) to an absolute path`;
    throw new LogLogError('CONFIG_INVALID', message);
  }
  resolvedPaths.set(relativePath, directory);
}

/**
 * An instance keeps the settings of its first call. Throws CONFIG_INVALID if a later one asks for a safeguard or a cluster
 * that those lack. Clients with other credentials are separate instances.
 */
export function checkInEffect(first: Backend, later: Backend): void {
  if (!('directory' in first && 'directory' in later)) return;
  const [current, wanted] = [requirementsOf(first), requirementsOf(later)];
  const lacking = Object.keys(wanted).filter(
    (name) => wanted[name] !== undefined && !isDeepStrictEqual(wanted[name], current[name]),
  );
  if (lacking.length === 0) return;
  const message = `this process has already opened ${first.directory} with other settings, so ${lacking.join(' and ')} would have no effect; give the first call of open the same options and variables, and restart`;
  throw new LogLogError('CONFIG_INVALID', message);
}

function requirementsOf({ options, isExclusive }: DirectorySettings): Record<string, unknown> {
  const { peers, join } = options;
  return { ...safeguardsIn(options), peers, join, exclusive: isExclusive || undefined };
}

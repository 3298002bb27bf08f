/** Checks the source and the destination of `loglog restore`, and chooses the permissions and the owner of the copy. */
import { existsSync } from 'node:fs';
import { access, constants, readdir, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { realPathOf } from '../../../common/directories.js';
import { isUrl, parseArchiveUrl } from '../../../common/parse/archive-url.js';
import { loadMarker } from '../../../embed/restore-marker.js';
import { LogLogError } from '../../../proto/errors.js';
import type { FileOwner } from '../../../server/index.js';
import { earlierHistories, loadSites, systemDisk } from '../../../server/index.js';
import { invalid } from '../../shared/command-options.js';
import { ownerOf } from '../../shared/file-owner.js';
import { warn } from '../../shared/output.js';
import { keepPrivate } from '../../shared/private-copy.js';
import { logsIn, warnIfUnfinished } from '../../shared/stored-logs.js';

/** Tells a wrong path from a damaged backup, and warns if the backup may not be the expected one. */
export async function checkBackupPath(source: string, log: string | undefined): Promise<void> {
  await access(source, constants.R_OK);
  if (!(await stat(source)).isDirectory())
    throw invalid(`${source} is a file; give the directory that 'loglog backup' has written`);
  const names = await readdir(source);
  if (names.includes('identity'))
    throw invalid(
      `${source} is the data directory of a node, not a backup; the source comes first, and --data names the destination`,
    );
  if (log === undefined && !names.includes('log') && !(await isBackup(source)))
    throw invalid(`${source} has no backup; ${await adviceFor(source, names)}`);
  await warnIfUnfinished(source, log);
  const named = (await logsIn(source)).filter(({ name }) => name === (log ?? name));
  for (const directory of [source, ...named.map(({ location }) => location)]) {
    const earlier = (await earlierHistories(systemDisk, directory)).map((name) =>
      join(directory, name),
    );
    if (earlier.length === 0) continue;
    const site =
      directory === source ? (await loadSites(systemDisk, source))?.sites.at(-1) : undefined;
    const latest = site ? `that of ${site.location} on ${site.host}` : 'the latest';
    warn(
      `${directory} has backups of several copies of the cluster; restoring ${latest}, and not ${earlier.join(' or ')}`,
    );
  }
}

async function adviceFor(source: string, names: readonly string[]): Promise<string> {
  for (const nearby of [dirname(resolve(source)), ...names.map((name) => join(source, name))])
    if (await isBackup(nearby)) return `there is one in ${nearby}`;
  return 'check the path; give an archive as a file:// URL, and a backup of one named log with --log';
}

function isBackup(directory: string): Promise<boolean> {
  return stat(join(directory, 'backup')).then(
    (stats) => stats.isFile(),
    () => false,
  );
}

export async function isNamedLog(source: string): Promise<boolean> {
  const parent = dirname(resolve(source));
  return basename(parent) === 'logs' && isBackup(dirname(parent));
}

/** Returns the user who is to own the restored files. */
export async function prepareDestination(
  source: string,
  data: string,
): Promise<FileOwner | undefined> {
  let existing = resolve(data);
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing);
  if (!(await stat(existing)).isDirectory())
    throw invalid(`${existing} is a file; --data must name a directory`);
  await access(existing, constants.W_OK).catch((cause: unknown) => {
    const message = `this user may not write to ${existing}; check --data, and run the command as the user of the application`;
    throw new LogLogError('PERMISSION_DENIED', message, { cause });
  });
  const local = localPathOf(source);
  if (local !== undefined && realPathOf(resolve(local)) === realPathOf(resolve(data)))
    throw new LogLogError(
      'DIRECTORY_NOT_EMPTY',
      `${data} is the source of the restore; --data must name an empty directory`,
    );
  await keepPrivate(local, data);
  const present = await ownerOf(data);
  return local === undefined || (present && present.uid !== 0)
    ? present
    : originalOwner(local, data);
}

/** A user ID from another host counts only if that user owns the parent directory here. A node that root runs stays root's. */
async function originalOwner(source: string, data: string): Promise<FileOwner | undefined> {
  if (existsSync(join(data, 'identity')) && (await loadMarker(data)) === undefined)
    return undefined;
  const site = (await loadSites(systemDisk, source))?.sites.findLast(({ owner }) => owner);
  const parent = await ownerOf(dirname(resolve(data)));
  return site && (site.host === hostname() || site.owner?.uid === parent?.uid)
    ? site.owner
    : ownerOf(source);
}

function localPathOf(source: string): string | undefined {
  if (!isUrl(source)) return source;
  const { url } = parseArchiveUrl(source);
  return url.startsWith('file:') && existsSync(new URL(url)) ? fileURLToPath(url) : undefined;
}

/** A backup or a restore must not expose the data of a directory that is closed to other users. */
import { existsSync } from 'node:fs';
import { mkdir, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { systemDisk } from '../../server/index.js';

/** If the group or other users cannot enter `source`, creates `target` without access for them. An existing one keeps its mode. */
export async function keepPrivate(source: string, target: string): Promise<void> {
  const { mode } = await stat(source);
  const denied = (mode & 0o010 ? 0 : 0o070) | (mode & 0o001 ? 0 : 0o007);
  if (denied === 0 || process.platform === 'win32' || existsSync(target)) return;
  const parent = dirname(resolve(target));
  await systemDisk.makeDirectory(parent);
  await mkdir(target, { mode: 0o777 & ~denied, recursive: true });
  await systemDisk.syncDirectory(parent);
}

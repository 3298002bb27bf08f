/** Chooses the remedy for a file that this process may not use, by its owner and mode. */
import type { Stats } from 'node:fs';
import { statSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { dataDirectoryAbove, realPathOf } from './directories.js';
import { shellWord } from './shell-commands.js';
import { ownerAdvice } from './system-codes.js';

/** The files that a process opens first in a data directory. */
const firstFiles: ReadonlySet<string> = new Set(['identity', 'hard-state', 'lock', 'socket']);

/** `error` comes from Node.js or LevelDB. Changing the owner would lock out another user who shares the files. */
export function permissionAdvice(error: unknown): string {
  const given: unknown =
    Reflect.get(Object(error), 'path') ??
    /IO error: (?:lock )?(.+): Permission denied/.exec(String(error))?.[1];
  if (typeof given !== 'string') return ownerAdvice;
  const path = realPathOf(resolve(given));
  const { found, stats } = nearestVisible(path);
  if (stats === undefined || [0, process.geteuid?.()].includes(stats.uid)) return ownerAdvice;
  const mode = (stats.mode & 0o7777).toString(8);
  const fact = `${found} has mode ${mode}, and belongs to user ${stats.uid} and group ${stats.gid}`;
  // Any other directory may be a parent with unrelated content, such as a home directory.
  const opened = firstFiles.has(basename(path)) ? dirname(path) : path;
  const top = dataDirectoryAbove(path) ?? (found === opened && stats.isDirectory() && opened);
  if (top === false) return `${fact}; run this process as that user, or use another path`;
  const word = shellWord(top);
  const isMember = process.getgroups?.().includes(stats.gid) === true;
  const group = isMember ? stats.gid : process.getegid?.();
  const sharing = `chgrp -R ${group} ${word} && chmod -R g+rwX ${word} && find ${word} -type d -exec chmod g+s {} +`;
  const moving = isMember
    ? ''
    : '; if that user no longer needs the files, take them over with chown -R';
  return `${fact}${moving}; to share the files, start every process with umask 002, after running as root: ${sharing}`;
}

/** A directory that denies access hides the paths below it. */
function nearestVisible(path: string): { readonly found: string; readonly stats?: Stats } {
  try {
    return { found: path, stats: statSync(path) };
  } catch {
    return dirname(path) === path ? { found: path } : nearestVisible(dirname(path));
  }
}

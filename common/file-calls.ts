/** The functions of `node:fs/promises` that an acknowledgement can wait for. thread-pool.ts decides where they run. */
import type { RmOptions, Stats, StatsFs } from 'node:fs';
import * as direct from 'node:fs';
import * as pooled from 'node:fs/promises';
import { runFileOperation } from './thread-pool.js';

export function stat(path: string): Promise<Stats> {
  return runFileOperation({ pooled: () => pooled.stat(path), direct: () => direct.statSync(path) });
}

export function lstat(path: string): Promise<Stats> {
  return runFileOperation({
    pooled: () => pooled.lstat(path),
    direct: () => direct.lstatSync(path),
  });
}

export function statfs(path: string): Promise<StatsFs> {
  return runFileOperation({
    pooled: () => pooled.statfs(path),
    direct: () => direct.statfsSync(path),
  });
}

export function readdir(path: string): Promise<string[]> {
  return runFileOperation({
    pooled: () => pooled.readdir(path),
    direct: () => direct.readdirSync(path),
  });
}

export function mkdir(
  path: string,
  options: { readonly recursive?: boolean; readonly mode?: number } = {},
): Promise<string | undefined> {
  return runFileOperation({
    pooled: () => pooled.mkdir(path, options),
    direct: () => direct.mkdirSync(path, options),
  });
}

export function rename(from: string, to: string): Promise<void> {
  return runFileOperation({
    pooled: () => pooled.rename(from, to),
    direct: () => direct.renameSync(from, to),
  });
}

export function unlink(path: string): Promise<void> {
  return runFileOperation({
    pooled: () => pooled.unlink(path),
    direct: () => direct.unlinkSync(path),
  });
}

export function rm(path: string, options: RmOptions): Promise<void> {
  return runFileOperation({
    pooled: () => pooled.rm(path, options),
    direct: () => direct.rmSync(path, options),
  });
}

/** Paths in flags, environment variables and configuration files. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { LogLogError } from '../proto/errors.js';

/**
 * Trims the path and expands a leading `~`. A path that exists as written is kept: 0.1.0 took paths
 * literally, so it may hold a node's data.
 */
export function parsePath(text: string): string {
  if (existsSync(text)) return text;
  const path = text.trim();
  if (!path.startsWith('~')) return path;
  if (/^~([/\\]|$)/.test(path)) return join(homedir(), path.slice(1));
  throw new LogLogError('CONFIG_INVALID', `cannot expand '${path}': use ~/ or an absolute path`);
}

/** The checker: a small program in Go around Porcupine. */
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { resultOf } from '../../cli/shell.js';
import { repositoryRoot } from '../../project/repository.js';

const source = join(repositoryRoot, 'test/system/linearizability/checker');
const buildTimeoutMs = 300_000;

/** What go prints if it cannot download Porcupine. */
const offline = /dial tcp/;

export type Verdict = 'ok' | 'illegal' | 'unknown';

export type Build = { readonly program: string } | { readonly missing: string };

/** Says what is missing if this machine does not have Go, or no connection to the registry of its packages. */
export function buildChecker(directory: string): Build {
  const program = join(directory, 'checker');
  const options = { cwd: source, encoding: 'utf8', timeout: buildTimeoutMs } as const;
  const { error, status, stderr } = spawnSync('go', ['build', '-o', program, '.'], options);
  if (status === 0) return { program };
  if (error !== undefined && 'code' in error && error.code === 'ENOENT') {
    return { missing: 'Go is not installed' };
  }
  if (offline.test(stderr)) return { missing: 'the registry of Go packages cannot be reached' };
  throw new Error(`cannot build the checker: ${error?.message ?? stderr}`);
}

/** Draws an illegal history in `FILE.html`. */
export async function checkHistory(program: string, file: string): Promise<Verdict> {
  const { stdout, stderr } = await resultOf(spawn(program, [file]));
  const verdict = stdout.toString().trim();
  if (verdict === 'ok' || verdict === 'illegal' || verdict === 'unknown') return verdict;
  throw new Error(`the checker failed: ${stderr}`);
}

/** A project with the consumer of the guide to the log. Its `send` records each event in a file. */
import { readFileSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { repositoryRoot } from '../project/repository.js';
import { writeRecipe } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';

export const guide = 'docs/guide/log.md';

const send = `
  import { appendFileSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  const { REPLICA, HABIT } = process.env;
  if (HABIT === 'handler') process.on('SIGTERM', () => {});
  export function send(data, { idempotencyKey }) {
    appendFileSync('sent', [REPLICA, JSON.parse(data).account, idempotencyKey, Date.now()].join(' ') + '\\n');
    if (HABIT !== 'synchronous') return sleep(10);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }`;

export async function createProject(t: Test): Promise<string> {
  const project = await temporaryDirectory(t);
  await writeRecipe('Run a consumer in several replicas', project, guide);
  await writeFile(join(project, 'send.mjs'), send);
  await writeFile(join(project, 'sent'), '');
  await mkdir(join(project, 'node_modules/@loglog'), { recursive: true });
  await symlink(repositoryRoot, join(project, 'node_modules/@loglog/loglog'));
  return project;
}

export function eventOf(number: number): string {
  return JSON.stringify({ account: number, amount: 1 });
}

export function sentIn(
  project: string,
): { replica: string; number: number; id: string; atMs: number }[] {
  const lines = readFileSync(join(project, 'sent'), 'utf8').matchAll(
    /^(\S+) (\d+) (\S+) (\d+)\n/gm,
  );
  return [...lines].map(([, replica = '', number, id = '', atMs]) => ({
    replica,
    number: Number(number),
    id,
    atMs: Number(atMs),
  }));
}

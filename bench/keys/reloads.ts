/** The longest request of an Express application under PM2, with many sessions, while its instances are replaced. */
import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { installPacked } from '../../test/support/installed-package.js';
import { freePorts, until } from '../../test/support/host-process.js';
import { Pm2 } from '../../test/support/pm2-daemon.js';
import { copyProgram, expressStorePackages, pm2Package } from '../../test/support/third-party.js';
import { repositoryRoot } from '../../test/project/repository.js';
import type { Defer } from '../jobs/backends.js';
import { median } from '../ratio.js';
import { rate, table } from '../report.js';
import { runPhase } from './many.js';

const users = 8;
const settleMs = 8000;

/** node:cluster can lose a connection that it was passing to a killed worker, without closing it. */
const lostAfterMs = 20_000;

/** Resolves with the session cookie, or with undefined if the connection is lost. Rejects for an error status. */
function post(port: number, path: string, cookie = ''): Promise<string | undefined> {
  const target = { host: '127.0.0.1', port, method: 'POST', path, headers: { cookie } };
  return new Promise((resolve, reject) => {
    request({ ...target, agent: false, signal: AbortSignal.timeout(lostAfterMs) }, (response) => {
      if (response.statusCode !== 200) reject(new Error(`${path}: status ${response.statusCode}`));
      const given = response.headers['set-cookie']?.[0]?.split(';')[0] ?? cookie;
      response.resume().on('close', () => resolve(response.complete ? given : undefined));
    })
      .on('error', () => resolve(undefined))
      .end();
  });
}

/** Only the owner has LevelDB's tables mapped. */
async function ownerAmong(pids: readonly number[]): Promise<number | undefined> {
  for (const pid of pids)
    if ((await readFile(`/proc/${pid}/maps`, 'utf8')).includes('.ldb')) return pid;
  return undefined;
}

export async function measureReloads(
  defer: Defer,
  count: number,
  rounds: number,
): Promise<string[]> {
  const owner = { teardown: (run: () => unknown): void => defer(async () => run()) };
  const { directory } = await installPacked(
    owner,
    pm2Package,
    'bullmq@6.9.0',
    ...expressStorePackages,
  );
  const data = join(directory, 'loglog-data');
  await runPhase({ checkout: repositoryRoot, directory: data, kind: 'keys', count, phase: 'fill' });
  const [port = 0] = await freePorts(1);
  const pm2 = new Pm2(directory, { HOST: '127.0.0.1', PORT: String(port), LIMIT: '1000000000' });
  defer(() => pm2.run('kill'));
  const program = await copyProgram('stores-application.mjs', directory);
  await pm2.run('start', program, '--name', 'web', '--instances', '4', '--kill-timeout', '40000');

  let [isLoaded, longestMs, lost] = [true, 0, 0];
  const browse = async (user: number): Promise<void> => {
    const cookie = await until('a login', () => post(port, `/login/${user}`));
    for (; isLoaded; await sleep(50)) {
      const startMs = performance.now();
      if ((await post(port, '/limited', cookie)) === undefined) lost += 1;
      else longestMs = Math.max(longestMs, performance.now() - startMs);
    }
  };
  const load = Promise.all(Array.from({ length: users }, (_, user) => browse(user)));
  const events = {
    '`pm2 reload`': () => pm2.run('reload', 'web'),
    '`kill -9` of the owner': async () =>
      process.kill(await until('an owner', async () => ownerAmong(await pm2.pids())), 'SIGKILL'),
  };
  const lines = [
    [`${rate(count)} sessions`, 'longest request, ms: median', 'maximum', 'lost connections'],
  ];
  await sleep(settleMs);
  for (const [name, cause] of Object.entries(events)) {
    const longest: number[] = [];
    for (lost = 0; longest.length < rounds; longest.push(longestMs)) {
      longestMs = 0;
      await cause();
      await sleep(settleMs);
    }
    lines.push([name, rate(median(longest)), rate(Math.max(...longest)), String(lost)]);
  }
  isLoaded = false;
  await load;
  return table(lines);
}

/** An Express application with sessions, a rate limit, BullMQ and no signal handler, as four PM2 instances of the packed package. */
import { existsSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue } from 'bullmq';
import t from 'tap';
import { open } from '../../../index.js';
import { createBackend } from '../../../records/jobs/bullmq/index.js';
import { installPacked } from '../../support/installed-package.js';
import { sized } from '../../support/sizes.js';
import { copyProgram, expressStorePackages, pm2Package } from '../../support/third-party.js';
import { freePorts, until } from '../../support/host-process.js';
import { Pm2 } from '../../support/pm2-daemon.js';

t.setTimeout(600_000);

const { directory } = await installPacked(t, pm2Package, 'bullmq@6.9.14', ...expressStorePackages);
const [port = 0] = await freePorts(1);
const limit = 20;

const pm2 = new Pm2(directory, { HOST: '127.0.0.1', PORT: String(port), LIMIT: String(limit) });

interface Reply {
  readonly status: number;
  readonly body: string;
  readonly cookie: string;
}

/**
 * Resolves with undefined if the connection is lost. Each request has its own, which PM2 gives to the next instance.
 * node:cluster can lose a connection that it was passing to a killed worker without closing it, hence the timeout.
 */
function post(path: string, cookie = ''): Promise<Reply | undefined> {
  const target = { host: '127.0.0.1', port, method: 'POST', path, headers: { cookie } };
  return new Promise((resolve) => {
    request({ ...target, agent: false, signal: AbortSignal.timeout(10_000) }, (response) => {
      const { statusCode: status = 0, headers } = response;
      text(response).then(
        (body) =>
          resolve({ status, body, cookie: headers['set-cookie']?.[0]?.split(';')[0] ?? '' }),
        () => resolve(undefined),
      );
    })
      .on('error', () => resolve(undefined))
      .end();
  });
}

interface User {
  readonly name: string;
  readonly cookie: string;
  /** The count that the limiter reported for each request that it let pass. */
  readonly passed: number[];
  /** Limited requests without a clear answer, which may have been counted. */
  unanswered: number;
  isRefused: boolean;
  /** The session's count of reports in the last complete response. */
  reports: number;
}

t.test('sessions, limits and jobs survive reloads and a kill of all instances', async (t) => {
  for (const name of ['ioredis', 'redis'])
    t.notOk(existsSync(join(directory, 'node_modules', name)), `${name} is not installed`);
  const program = await copyProgram('stores-application.mjs', directory);
  // The daemon of this PM2_HOME belongs to the test, and ends its processes.
  t.teardown(() => pm2.run('kill'));
  await pm2.run('start', program, '--name', 'web', '--instances', '4', '--kill-timeout', '40000');

  const users: User[] = [];
  const jobs: string[] = [];
  const loggedOut = new Set<string>();
  const serving = new Set<number>();
  const errors: string[] = [];
  const lostChanges: string[] = [];
  let [isLoaded, attempts, lost] = [true, 0, 0];
  t.teardown(() => void (isLoaded = false));

  const logIn = async (): Promise<User | undefined> => {
    const name = `user-${(attempts += 1)}`;
    const reply = await send({ name, cookie: '' }, `/login/${name}`);
    if (reply?.status !== 200) return undefined;
    const user = {
      name,
      cookie: reply.cookie,
      passed: [],
      unanswered: 0,
      isRefused: false,
      reports: 0,
    };
    users.push(user);
    return user;
  };
  const send = async (
    { name, cookie }: Pick<User, 'name' | 'cookie'>,
    path: string,
  ): Promise<Reply | undefined> => {
    const reply = await post(path, cookie);
    if (reply === undefined) lost += 1;
    else if (reply.status === 401) loggedOut.add(name);
    else if (reply.status >= 500) errors.push(`${path}: ${reply.body}`);
    return reply;
  };
  const addJob = async (user: User): Promise<boolean> => {
    const title = `report-${(attempts += 1)}`;
    const reply = await send(user, `/reports/${title}`);
    if (reply?.status !== 200) return reply?.status === 401;
    const seen = JSON.parse(reply.body) as { user: string; pid: number; reports: number };
    if (seen.user !== user.name) loggedOut.add(user.name);
    // A request without an answer may have counted too, so only a count that does not advance is a loss.
    if (seen.reports <= user.reports) lostChanges.push(`${user.name}: report ${user.reports}`);
    user.reports = seen.reports;
    serving.add(seen.pid);
    jobs.push(title);
    return true;
  };
  const useLimit = async (user: User): Promise<void> => {
    const reply = await send(user, '/limited');
    if (reply?.status === 200) user.passed.push(Number(reply.body));
    else if (reply?.status === 429) user.isRefused = true;
    else user.unanswered += 1;
  };
  /** Each user sends concurrent requests until the limiter refuses one, so some are always below their limit. */
  const browse = async (): Promise<void> => {
    for (let user: User | undefined; isLoaded; await sleep(100)) {
      if (user === undefined || user.isRefused) user = await logIn();
      if (user !== undefined) await Promise.all([addJob(user), useLimit(user), useLimit(user)]);
    }
  };
  const load = [browse(), browse(), browse()];

  /** Waits until four new instances have served requests, and one more user has reached the limit. */
  const progress = async (previous: number[]): Promise<number[]> => {
    const pids = await until('four new instances', async () => {
      const current = await pm2.pids();
      const fresh = current.filter((pid) => serving.has(pid) && !previous.includes(pid));
      return fresh.length === 4 ? fresh : undefined;
    });
    const refused = (): number => users.filter(({ isRefused }) => isRefused).length;
    const before = refused();
    await until('a user at the limit', () => refused() > before);
    return pids;
  };

  let pids = await progress([]);
  for (const step of sized(['kill', 'reload'], ['reload', 'kill', 'reload', 'kill'])) {
    if (step === 'reload') await pm2.run('reload', 'web');
    else for (const pid of pids) process.kill(pid, 'SIGKILL');
    pids = await progress(pids);
  }
  isLoaded = false;
  await Promise.all(load);

  // Every user returns. One whose counter was lost would now pass again.
  for (const user of users) {
    await until('an answer', () => addJob(user));
    user.isRefused = false;
    while (!user.isRefused && user.passed.length <= limit && !loggedOut.has(user.name))
      await useLimit(user);
  }
  t.same(errors, [], 'no request is answered with an error');
  t.same(lostChanges, [], 'no acknowledged change of a session is lost');
  t.same([...loggedOut], [], 'no user is logged out');
  t.same(
    users.filter(({ passed }) => passed.length > limit || new Set(passed).size < passed.length),
    [],
    'no more requests pass than the limit allows, and no count is used twice',
  );
  t.same(
    users.filter(({ passed, unanswered }) => passed.length + unanswered < limit),
    [],
    'no request is counted twice',
  );

  await using loglog = await open({ directory: join(directory, 'loglog-data') });
  const queue = new Queue('reports', { connection: {} }, await createBackend(loglog));
  await until('an idle queue', async () => !(await queue.getJobCountByTypes('active', 'waiting')));
  const results = (await queue.getCompleted()).map(({ returnvalue }) => String(returnvalue));
  await queue.close();
  const completed = new Set(results);
  t.same(
    [results.length - completed.size, jobs.filter((title) => !completed.has(`${title}.pdf`))],
    [0, []],
    'each accepted job is completed once',
  );
  const passed = users.flatMap((user) => user.passed).length;
  t.comment(`${users.length} users, ${passed} limited requests passed, ${jobs.length} jobs`);
  t.comment(`${lost} connections lost with their process`);
});

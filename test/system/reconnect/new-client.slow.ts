/**
 * A running client works whenever a new one would. A seed decides the order and the details of the faults, but not their
 * timing. TEST_CHECKOUT names another built checkout to run the schedules on.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { Network } from '../../../bench/links/network.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { repositoryRoot } from '../../project/repository.js';
import { withoutNamedHosts } from '../../support/named-hosts.js';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { HostProgram } from './site.js';
import { dropPackets, Site } from './site.js';
import { steps } from './steps.js';

const checkout = process.env['TEST_CHECKOUT'] ?? repositoryRoot;

/** Far below the two minutes for which the kernel repeats a TCP handshake. */
const exitMsMax = 20_000;

async function lateChecks(site: Site, limitMs: number): Promise<string[]> {
  await site.oracle.run('awaitNewClient');
  return (await Promise.all(site.running.map((each) => each.run('lateChecks', limitMs)))).flat();
}

function exits(program: HostProgram): Promise<boolean> {
  program.sendSignal('SIGTERM');
  return Promise.race([program.ended.then(() => true), sleep(exitMsMax, false, { ref: false })]);
}

async function runSchedule(t: Test, site: Site, seed: number): Promise<void> {
  const { below, pick } = diceOf(seededRandom(seed));
  const roles = async () => {
    const id = await site.oracle.run('leader');
    const any = pick(site.members);
    const leader = site.members.find((member) => member.id === id) ?? any;
    return { leader, follower: pick(site.members.filter((member) => member !== leader)) };
  };
  await site.start();
  t.same(await lateChecks(site, 30_000), [], 'before any fault');
  const schedule = Object.entries(steps)
    .map(([name, step]) => ({ name, step, rank: below(2 ** 30) }))
    .toSorted((a, b) => a.rank - b.rank);
  for (const { name, step } of schedule) {
    const limitMs = await step({ site, below, ...(await roles()) });
    if (!t.same(await lateChecks(site, limitMs), [], name)) return;
  }

  const { leader, follower } = await roles();
  await follower.program.kill();
  dropPackets(follower.host, '1-65535');
  await site.oracle.run('awaitNewClient');
  t.ok((await site.application.run('finish')) > 0, 'every entry was read once, in order');
  const programs = [site.application, site.oracle, leader.program];
  t.same(await Promise.all(programs.map(exits)), [true, true, true], 'all exit beside a lost host');
}

// Each schedule runs five processes, whose calls have their default timeouts.
t.jobs = 2;
t.setTimeout(20 * 60_000);

for (const seed of seeds(1, 4)) {
  t.test(`schedule ${seed}`, { skip: withoutNamedHosts(), timeout: 300_000 }, async (t) => {
    const directory = await temporaryDirectory(t);
    await Network.during(async (network) => {
      const site = await Site.create(network, directory, checkout);
      try {
        await runSchedule(t, site, seed);
      } finally {
        await site.stop();
      }
    });
  });
}

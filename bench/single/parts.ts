/** The workloads that run in an application. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { tell } from '../command.js';
import { jetstreamSynced } from '../peers/jetstream.js';
import { Application } from './application.js';
import type { Plan } from './event-logs.js';
import type { Rounds } from './rounds.js';

export interface Setup {
  /** An empty directory for this part. */
  readonly directory: string;
  /** The paths of built checkouts, by name. */
  readonly checkouts: ReadonlyMap<string, string>;
  readonly rounds: Rounds;
  /** The number of entries in a filled log. */
  readonly entries: number;
  readonly lines: number;
  readonly rates: readonly number[];
}

type Plans = Map<string, Plan>;

const turnMs = 2000;

function plansOf({ checkouts, directory }: Setup, type: 'embedded' | 'cluster'): Plans {
  return new Map(
    [...checkouts].map(([name, checkout], index) => [
      name,
      { type, checkout, directory: join(directory, String(index)) },
    ]),
  );
}

function withSqlite(setup: Setup): Plans {
  return plansOf(setup, 'embedded').set('SQLite', {
    type: 'sqlite',
    directory: join(setup.directory, 'sqlite'),
  });
}

async function filled(plans: Plans, entries: number, isSingle = true): Promise<Plans> {
  for (const plan of plans.values()) {
    await using application = await Application.start(plan);
    await application.ask('fill', entries, isSingle);
  }
  return plans;
}

/** Keeps all systems running during `work`. Each is warmed up first. */
async function whileRunning(
  plans: Plans,
  work: (running: Map<string, Application>) => Promise<void>,
): Promise<void> {
  const running = new Map<string, Application>();
  try {
    for (const [name, plan] of plans) {
      const application = await Application.start(plan);
      running.set(name, application);
      await application.ask('closedLoop', 1, 2 * turnMs);
    }
    await work(running);
  } finally {
    for (const application of running.values()) await application[Symbol.asyncDispose]();
  }
}

async function closedLoops(
  { rounds }: Setup,
  running: Map<string, Application>,
  what: string,
): Promise<void> {
  for (const concurrency of [1, 4, 16, 256]) {
    await rounds.run(running, async (application) => ({
      [`${what}, ${concurrency} in flight, µs per append`]: await application.ask(
        'closedLoop',
        concurrency,
        turnMs / 2,
      ),
    }));
  }
}

/** The first pass of a new process, as for a projection. */
export async function replay(setup: Setup): Promise<void> {
  for (const kind of ['single events', 'bulk']) {
    const plans = withSqlite({ ...setup, directory: join(setup.directory, kind) });
    await setup.rounds.run(await filled(plans, setup.entries, kind !== 'bulk'), async (plan) => {
      await using application = await Application.start(plan);
      const { ms, peakMib } = await application.ask('replay', setup.entries);
      return { [`replay of ${kind}, ms`]: ms, [`replay of ${kind}, peak MiB`]: peakMib };
    });
  }
}

/** A start after a clean close, and the longest append of a second process while the owner closes. */
export async function restart(setup: Setup): Promise<void> {
  await setup.rounds.run(await filled(withSqlite(setup), setup.entries), async (plan) => {
    await using application = await Application.start(plan);
    return { 'start, ms': application.startMs };
  });
  await setup.rounds.run(plansOf(setup, 'embedded'), async (plan, round) => {
    await using owner = await Application.start(plan);
    await using successor = await Application.start(plan);
    const [{ max }] = await Promise.all([
      successor.ask('openLoop', 100, turnMs, round),
      sleep(turnMs / 2).then(() => owner[Symbol.asyncDispose]()),
    ]);
    return { 'takeover, ms': max };
  });
}

/** The scrub has its default rate. Only the pause between two scrubs is shortened. */
export async function scrub(setup: Setup): Promise<void> {
  await setup.rounds.run(
    await filled(plansOf(setup, 'embedded'), setup.entries),
    async (plan, round) => {
      await using application = await Application.start({
        ...plan,
        ...(plan.type === 'embedded' && { scrubIntervalMs: 100 }),
      });
      await application.ask('closedLoop', 1, turnMs / 2);
      const { p99 } = await application.ask('openLoop', 200, 2 * turnMs, round);
      return { 'p99 at 200 appends/s during a scrub, ms': p99 };
    },
  );
}

export function embedded(setup: Setup): Promise<void> {
  return whileRunning(withSqlite(setup), (running) => closedLoops(setup, running, 'one node'));
}

/** Three nodes at fixed rates. The closed loops show what a lower latency costs in throughput. */
export async function paced(setup: Setup): Promise<void> {
  const plans = plansOf(setup, 'cluster');
  if ((await jetstreamSynced.version()) === undefined) tell('nats-server is not on PATH');
  else
    plans.set('JetStream, synced', {
      type: 'jetstream',
      directory: join(setup.directory, 'jetstream'),
    });
  await whileRunning(plans, async (running) => {
    for (const rate of setup.rates) {
      await setup.rounds.run(running, async (application, round) => {
        const { p50, p99 } = await application.ask('openLoop', rate, turnMs, round);
        return {
          [`three nodes, p50 at ${rate}/s, ms`]: p50,
          [`three nodes, p99 at ${rate}/s, ms`]: p99,
        };
      });
    }
    await closedLoops(setup, running, 'three nodes');
  });
}

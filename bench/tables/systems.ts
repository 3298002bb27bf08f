/** Starts the systems of one run, and lets them take turns. */
import { chmod, mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Defer } from '../jobs/backends.js';
import { inTurns } from '../run.js';

export interface RunContext {
  readonly directory: string;
  /** The directory in which the clients of etcd and NATS are installed. */
  readonly clients: string;
  readonly defer: Defer;
  readonly signal: AbortSignal;
}

export const rounds = 4;
export const turnMs = 400;

/** Rotation gives each system the same predecessor in every round, so the order must differ between runs. */
export function shuffled<Item>(items: readonly Item[]): Item[] {
  return items
    .map((item) => ({ item, rank: Math.random() }))
    .toSorted((one, other) => one.rank - other.rank)
    .map(({ item }) => item);
}

/** Starts each system in a directory of its own. `start` resolves with undefined if the server is not installed. */
export async function startAll<Name extends string, System>(
  names: readonly Name[],
  { directory, signal }: RunContext,
  start: (name: Name, directory: string) => Promise<System | undefined>,
): Promise<(readonly [Name, System])[]> {
  // PostgreSQL runs as another user.
  await chmod(directory, 0o755);
  const started: (readonly [Name, System])[] = [];
  for (const name of shuffled(names)) {
    signal.throwIfAborted();
    const system = await start(name, await mkdtemp(join(directory, `${name}-`)));
    if (system === undefined) throw notInstalled(name);
    started.push([name, system]);
  }
  return started;
}

export function notInstalled(name: string): Error {
  return new Error(`${name} is not installed; see bench/README.md`);
}

export async function turnsOf<System, Result>(
  { signal }: RunContext,
  systems: readonly (readonly [string, System])[],
  warmUpRounds: number,
  turn: (system: System) => Promise<Result>,
): Promise<Record<string, Result[]>> {
  const results = await inTurns(systems, { rounds, warmUpRounds }, ([, system]) => {
    signal.throwIfAborted();
    return turn(system);
  });
  return Object.fromEntries(systems.map(([name], index) => [name, results[index] ?? []]));
}

/** Runs `work` with a context whose systems are stopped afterwards. */
export async function withOwnSystems<Result>(
  context: RunContext,
  work: (context: RunContext) => Promise<Result>,
): Promise<Result> {
  const stops: Parameters<Defer>[0][] = [];
  try {
    return await work({ ...context, defer: stops.unshift.bind(stops) });
  } finally {
    for (const stop of stops) await stop();
  }
}

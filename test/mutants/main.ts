/** `npm run mutants -- …`: shows for every deliberate fault which check catches it. */
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { Command, InvalidArgumentError, Option } from 'commander';
import { countRange, number, secondsRange, seedRange } from '../support/command-line.js';
import { checks, gateChecks } from './checks.js';
import type { Area } from './mutants.js';
import { areas, mutations } from './mutants.js';
import type { Mutation } from './mutation.js';
import type { Outcome } from './outcome.js';
import { describe, isWrong, totalsOf } from './outcome.js';

/** Sized for a machine with two cores. */
const mutantsAtATime = 2;

interface Flags {
  readonly only?: readonly string[];
  readonly seconds: number;
  readonly sample?: number;
  readonly round: number;
  readonly record?: string;
  readonly gate?: true;
  readonly json?: true;
}

const areaNames = areas.map(({ name }) => name);

const flags = new Command('mutants')
  .description('shows for every deliberate fault which check catches it')
  .addOption(
    new Option(
      '--only <name,...>',
      `these mutants, or those of these areas: ${areaNames.join(', ')}`,
    ).argParser(parseNames),
  )
  .addOption(
    number(
      '--seconds <count>',
      'of processor time, for the simulation and for the search',
      secondsRange,
      10,
    ),
  )
  .addOption(
    number(
      '--sample <count>',
      'only so many, evenly spread, with the plain tests first',
      countRange,
    ),
  )
  .addOption(
    number('--round <number>', 'which sample; consecutive rounds cover all mutants', seedRange, 0),
  )
  .option(
    '--record <file>',
    'skip the mutants in this file, and add the sample if it passes; it is reset when all have',
  )
  .option('--gate', 'use only the tests that the gate of .ci/run has')
  .option('--json', 'nothing but the last line on standard output')
  .parse()
  .opts<Flags>();

await main();

async function main(): Promise<void> {
  const outcomes = await tryAll(sampleOf(unrecorded(choose(flags.only))), flags.seconds);
  say('');
  for (const outcome of outcomes) say(describe(outcome));
  for (const outcome of outcomes.filter(isWrong)) {
    const { harmful, name, fault } = outcome.mutation;
    say(`${harmful ? 'NOT CAUGHT' : 'CAUGHT FOR NOTHING'}: ${name}, which ${fault}`);
    process.exitCode = 1;
  }
  // After a failure, the next run must draw the same sample.
  if (flags.record !== undefined && !outcomes.some(isWrong))
    appendFileSync(flags.record, outcomes.map(({ mutation }) => `${mutation.name}\n`).join(''));
  console.log(JSON.stringify(totalsOf(outcomes)));
}

async function tryAll(
  chosen: readonly (readonly [Mutation, Area])[],
  seconds: number,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  const queue = chosen.values();
  const work = async () => {
    for (const [mutation, area] of queue) {
      const outcome = await tryOne(mutation, area, seconds);
      outcomes.push(outcome);
      say(`${outcomes.length}/${chosen.length} ${describe(outcome)}`);
    }
  };
  await Promise.all(Array.from({ length: mutantsAtATime }, work));
  const place = ({ mutation }: Outcome) => mutations.indexOf(mutation);
  return outcomes.toSorted((a, b) => place(a) - place(b));
}

/** One check after the other, up to the first that finds something. */
async function tryOne(mutation: Mutation, area: Area, seconds: number): Promise<Outcome> {
  const all = flags.sample === undefined ? checks : checks.toReversed();
  for (const check of flags.gate ? gateChecks : all) {
    const caught = await check(mutation, area, seconds);
    if (caught !== undefined) return { mutation, caught };
  }
  return { mutation, caught: undefined };
}

function choose(names: readonly string[] | undefined): (readonly [Mutation, Area])[] {
  const all = areas.flatMap((area) => area.mutations.map((mutation) => [mutation, area] as const));
  const isNamed = (name: string) => names === undefined || names.includes(name);
  return all.filter(([mutation, area]) => isNamed(mutation.name) || isNamed(area.name));
}

function unrecorded(all: (readonly [Mutation, Area])[]): (readonly [Mutation, Area])[] {
  if (flags.record === undefined || !existsSync(flags.record)) return all;
  const passed = new Set(readFileSync(flags.record, 'utf8').split('\n'));
  const left = all.filter(([{ name }]) => !passed.has(name));
  say(`${all.length - left.length} of ${all.length} mutants have passed in earlier runs`);
  // The last sample of a cycle is filled with mutants that have passed.
  const count = Math.max(left.length, flags.sample ?? 0);
  if (left.length > 0) return [...new Set([...left, ...all])].slice(0, count);
  rmSync(flags.record);
  return all;
}

function sampleOf<Item>(all: readonly Item[]): Item[] {
  const count = Math.min(flags.sample ?? all.length, all.length);
  // This holds for exactly `count` positions, at even distances.
  return all.filter((_, index) => ((index + flags.round) * count) % all.length < count);
}

function parseNames(text: string): string[] {
  const names = text.split(',');
  const known = new Set([...areaNames, ...mutations.map(({ name }) => name)]);
  const unknown = names.find((name) => !known.has(name));
  if (unknown === undefined) return names;
  throw new InvalidArgumentError(`'${unknown}' is no mutant and no area.`);
}

/** Where nothing but one line of JSON is wanted, all else goes to standard error. */
function say(line: string): void {
  if (flags.json) console.error(line);
  else console.log(line);
}

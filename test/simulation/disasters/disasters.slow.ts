/**
 * Every recovery procedure, with streams, jobs and an application's machine in a log that is being reclaimed. The disaster
 * strikes at a random moment, often while a node catches up or a snapshot is written. Stores are left behind or reverted,
 * and writes fail with ENOSPC.
 */
import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { procedureNames, procedureOf, runDisaster } from './run.js';

const met = new Map<string, number>();

for (const seed of seeds(procedureNames.length, procedureNames.length)) {
  t.test(`seed ${seed}: ${procedureOf(seed)}`, async (t) => {
    const result = await runDisaster(seed);
    t.ok(result.facts > 10, `${result.facts} facts are in every replica`);
    for (const each of result.met) met.set(each, (met.get(each) ?? 0) + 1);
  });
}

t.teardown(() =>
  t.comment(
    [...met]
      .map((each) => each.join(': '))
      .toSorted()
      .join('\n'),
  ),
);

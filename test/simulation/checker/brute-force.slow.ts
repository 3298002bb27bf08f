/** The checker against a search that tries everything. */
import t from 'tap';
import { seededRandom, upTo } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { couldHaveHappened } from './brute-force.js';
import { checkHistory } from './checker.js';
import type { History } from './history.js';
import { mutate } from './history-mutation.js';
import { randomHistory } from './random-history.js';

const operationsMax = 8;
const mutationsMax = 3;

function smallHistory(seed: number): History {
  const random = seededRandom(seed);
  const size = {
    operations: 1 + upTo(operationsMax - 1, random),
    sessions: 1 + upTo(3, random),
    delayMsMax: upTo(4, random),
  };
  let history = randomHistory(random, size);
  for (let left = upTo(mutationsMax, random); left > 0; left -= 1) {
    const mutant = mutate(history, random);
    if (isWellFormed(mutant)) history = mutant;
  }
  return history;
}

/** The recorder guarantees this: an operation with an answer has returned, and its session goes on after that. */
function isWellFormed({ operations }: History): boolean {
  return operations.every((first, n) => {
    if (first.type === 'append') {
      return first.outcome.type === 'unknown' || first.returnedAt !== null;
    }
    return operations
      .slice(n + 1)
      .filter(({ type, session }) => type !== 'append' && session === first.session)
      .every(({ calledAt }) => (first.returnedAt ?? first.calledAt) <= calledAt);
  });
}

t.test('the checker and a search that tries everything agree', async (t) => {
  const counts = { valid: 0, broken: 0 };
  const kinds = new Map<string, number>();
  const tried = seeds(10_000, 120_000);
  for (const seed of tried) {
    const history = smallHistory(seed);
    const violations = checkHistory(history);
    const isValid = couldHaveHappened(history);
    if (isValid !== (violations.length === 0)) {
      t.same(violations, isValid ? [] : 'something that cannot have happened', `seed ${seed}`);
      t.comment(JSON.stringify(history));
      return;
    }
    counts[isValid ? 'valid' : 'broken'] += 1;
    const [only, ...others] = new Set(violations.map(({ kind }) => kind));
    if (only !== undefined && others.length === 0) kinds.set(only, (kinds.get(only) ?? 0) + 1);
  }
  t.comment(`${counts.valid} valid histories, ${counts.broken} broken ones`);
  t.comment(`broken in one way alone: ${[...kinds].map((each) => each.join(' ')).join(', ')}`);
  // A few chosen seeds need not hold both.
  if (tried.length < 1000) return;
  t.ok(Math.min(counts.valid, counts.broken) > tried.length / 5, 'enough of both');
});

t.test('what is made as valid is valid', async (t) => {
  for (const seed of seeds(100, 1000)) {
    const random = seededRandom(seed);
    const size = { operations: 300, sessions: 1 + upTo(12, random), delayMsMax: upTo(20, random) };
    t.same(checkHistory(randomHistory(random, size)), [], `seed ${seed}`);
  }
});

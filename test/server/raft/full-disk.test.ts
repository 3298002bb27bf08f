/** A leader whose no-op waits for disk space. */
import t from 'tap';
import { foundedBy } from '../../../server/raft/membership.js';
import { initialState, Raft } from '../../../server/raft/raft.js';
import type { Effect, Membership } from '../../../server/raft/types.js';
import { firstIncarnation } from '../../../server/raft/types.js';
import { smallOptions } from './small-options.js';

const clusterOf = (...ids: string[]): Membership => foundedBy(ids, new Map());

/** Node a is the only member since offset 20, and its log ends at offset 30. */
function restarted(founding: Membership, commitOffset: number): Raft {
  const options = { id: 'a', founding, ...smallOptions, seed: 1 };
  const start = {
    term: 1,
    vote: null,
    terms: [{ term: 1, startOffset: 0 }],
    firstOffset: 0,
    firstChain: 'first',
    endOffset: 30,
    endChain: 'end',
    commitOffset,
    memberships: [{ ...clusterOf('a'), offset: 10, end: 20 }],
    incarnation: firstIncarnation,
    admitted: true,
  };
  return new Raft(options, initialState(options, start));
}

/** It has won an election, and proposed its no-op. */
function leading(founding: Membership, commitOffset: number): Raft {
  const raft = restarted(founding, commitOffset);
  raft.step({ type: 'tick' });
  raft.step({ type: 'propose', marks: [{ offset: 30, end: 35, term: 2, chain: 'no-op' }] });
  return raft;
}

/** The answer to a read, and the role, after several election timeouts. */
function outcome(raft: Raft, isDiskFull: boolean): unknown[] {
  const effects: Effect[] = raft.step({ type: 'readIndex', id: 1 });
  for (let i = 0; i < 3 * smallOptions.electionTicks; i += 1)
    effects.push(...raft.step({ type: 'tick', isDiskFull }));
  return [effects.find((effect) => effect.type === 'readReady')?.offset, raft.state.role.type];
}

t.test('the only member serves what it has synced', async (t) => {
  t.same(outcome(leading(clusterOf('a'), 0), true), [30, 'leader']);
  t.same(outcome(leading(clusterOf('a', 'b'), 20), true), [30, 'leader']);
});

t.test('it commits nothing before it leads', async (t) => {
  const raft = restarted(clusterOf('a'), 0);
  raft.step({ type: 'tick', isDiskFull: true });
  t.same([raft.state.role.type, raft.state.log.commitOffset], ['leader', 0]);
});

t.test('it steps down if its disk hangs', async (t) => {
  t.same(outcome(leading(clusterOf('a'), 0), false), [undefined, 'follower']);
});

t.test('it commits nothing while a former member may be elected', async (t) => {
  t.same(outcome(leading(clusterOf('a', 'b'), 10), true), [undefined, 'follower']);
});

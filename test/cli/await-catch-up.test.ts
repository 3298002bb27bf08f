import t from 'tap';
import { awaitCatchUp } from '../../cli/serve/await-catch-up.js';
import type { StateFields } from '../../proto/node-state.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

const healthy: StateFields = { admitted: true, leader: { term: 1, leader: { id: 'n1' } } };

t.test('systemd waits for readiness, but only briefly for a quorum', async (t) => {
  const rows: readonly (readonly [Partial<StateFields>, waitMs: number])[] = [
    [{}, 0],
    [{ stalled: 'the disk is full' }, 0],
    [{ leader: { term: 1 } }, 3000],
    [{ fault: { kind: 'isolated', reason: '' } }, 3000],
    [{ fault: { kind: 'behind', reason: '' } }, 60_000],
    [{ joiningReplicas: 1 }, 60_000],
    [{ admitted: false }, 60_000],
  ];
  for (const [fields, waitMs] of rows) {
    const clock = new VirtualClock();
    const startMs = clock.monotonicMs();
    await clock.run(awaitCatchUp(async () => ({ ...healthy, ...fields }) as NodeStatus, clock));
    t.equal(clock.monotonicMs() - startMs, waitMs, JSON.stringify(fields));
  }
});

/**
 * Replicas compare digests of their stores, and a store may have been written by an earlier release. So the same
 * commands must produce the same keys and bytes in every release.
 */
import { createHash } from 'node:crypto';
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { applyCommand } from '../../streams/state/apply.js';
import { groupsIn } from '../../streams/state/groups.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import type { WorkItem } from '../../streams/state/work-items.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { LocalStreams } from './local-streams.js';
import { groupCommand, itemsOf, randomCommands } from './random-commands.js';

/** Computed with version 0.1.0. */
const expected = '8332e3e2994e1882df801835c328cfeb117e87caf68fc0716a20c7b5eddd50a8';

t.test('commands produce the store of version 0.1.0, byte for byte', async (t) => {
  const store = await KeyValueStore.open(null);
  const next = randomCommands(diceOf(seededRandom(1)));
  const hash = createHash('sha256');
  for (let step = 1; step <= 5000; step += 1) {
    const command = encodeCommand(...next(store));
    store.transact(() =>
      applyCommand({ command, store, offset: step, time: new Date(step * 500) }),
    );
    if (step % 50 === 0) for (const record of store.copy()) hash.update(record);
  }
  t.equal(hash.digest('hex'), expected);
});

/** Computed with version 0.3.0. */
const expectedAtVersion3 = 'cb17faa250ee4188b982a4c4a1788f35fd5173d4878b35ac5bcac6e78a7c72f3';

t.test('at machine version 3, commands produce the store and replies of 0.3.0', async (t) => {
  const streams = await LocalStreams.open(3);
  const step = streams.churn(diceOf(seededRandom(1)));
  const hash = createHash('sha256');
  for (let count = 1; count <= 4000; count += 1) {
    const { reply, work } = step();
    hash.update(JSON.stringify([reply, work]));
    if (count % 20 === 0) for (const record of streams.store.copy()) hash.update(record);
  }
  t.equal(hash.digest('hex'), expectedAtVersion3);
});

/** Computed with version 0.4.0. */
const expectedAtVersion4 = 'ef9bdb4901e651eac7b609dc4ee2fc05aa64229332d77adc3470444d5f1d04b6';

t.test('at machine version 4, commands produce the store and replies of 0.4.0', async (t) => {
  const streams = await LocalStreams.open(4);
  const dice = diceOf(seededRandom(1));
  const step = streams.churn(dice);
  const hash = createHash('sha256');
  const seen = new Set<string>();
  for (let count = 1; count <= 6000; count += 1) {
    streams.term = Math.ceil(count / 50);
    const { reply, work } =
      count % 3 === 0 ? streams.applyEntry(groupCommand(dice, streams.store, true)) : step();
    hash.update(JSON.stringify([reply, work]));
    if (count % 20 === 0) for (const record of streams.store.copy()) hash.update(record);
    for (const group of groupsIn(streams.store))
      for (const item of itemsOf(streams.store, group)) seen.add(variantOf(item));
  }
  t.equal(hash.digest('hex'), expectedAtVersion4);
  t.equal(seen.size, 13, 'the commands reach work items in every state');
});

function variantOf({ queue, fence, letter, removedTail, outagesMs }: WorkItem): string {
  const fields = Object.entries({ fence, letter, removedTail, outagesMs });
  return [queue, ...fields.flatMap(([name, value]) => (value === undefined ? [] : name))].join(' ');
}

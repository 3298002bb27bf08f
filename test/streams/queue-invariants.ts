/** What every command must preserve in the state of a consumer group, from version 4 on. */
import assert from 'node:assert/strict';
import type { KeyValues } from '../../machine/store/key-values.js';
import type { Applied } from '../../streams/state/apply.js';
import type { WorkItem, Tally } from '../../streams/state/work-items.js';
import { keyOf, tallyOf } from '../../streams/state/work-items.js';
import type { Group } from '../../streams/state/groups.js';
import { covers, groupsIn } from '../../streams/state/groups.js';
import { decodeCommand } from '../../streams/state/stream-command.js';
import type { StreamRecord } from '../../streams/state/stream-record.js';
import { padded, streamKey } from '../../streams/state/stream-record.js';
import { itemsOf } from './random-commands.js';

interface Queue {
  readonly group: Group;
  readonly tally: Tally;
  readonly items: ReadonlyMap<string, WorkItem>;
  /** By work item key. */
  readonly streams: ReadonlyMap<string, StreamRecord>;
}

/** The groups whose scan is complete. */
export function queuesIn(store: KeyValues): Queue[] {
  const prefix = streamKey('');
  const streams = [...store.entries<StreamRecord>({ prefix })].filter(([, { isGone }]) => !isGone);
  return groupsIn(store)
    .filter(({ scanFrom }) => scanFrom === undefined)
    .map((group) => ({
      group,
      tally: tallyOf(store, group),
      items: new Map(itemsOf(store, group).map((item) => [keyOf(item), item])),
      streams: new Map(
        streams
          .filter(([key]) => covers(group, key.slice(prefix.length)))
          .map(([, stream]) => [padded(stream.id), stream]),
      ),
    }));
}

export function checkStep(
  earlier: readonly Queue[],
  store: KeyValues,
  entry: Buffer,
  applied: Applied,
): void {
  for (const after of queuesIn(store)) {
    const before = earlier.find(({ group }) => group.id === after.group.id);
    if (before === undefined) continue;
    for (const [key, item] of after.items)
      checkItem(before.items.get(key), item, after.streams.get(key));
    const missedBytes = after.tally.missedBytes - before.tally.missedBytes;
    const letterBytes = [...after.items]
      .filter(([key]) => !before.items.has(key))
      .reduce((sum, [, { letter, position }]) => sum + (letter?.end ?? position) - position, 0);
    assert.ok(missedBytes >= 0, 'missed data is never forgotten');
    assert.equal(
      passedBytes(before, after),
      reportedBytes(before, after, entry, applied) + letterBytes + missedBytes,
      'every byte is acknowledged, discarded, a dead letter or missed, and only one of them',
    );
  }
}

function checkItem(
  before: WorkItem | undefined,
  after: WorkItem,
  stream: StreamRecord | undefined,
): void {
  const { position, fence, queue, letter, removedTail } = after;
  assert.ok(position >= (before?.position ?? 0), 'a position never moves back');
  assert.ok(
    position <= (letter?.end ?? removedTail ?? stream?.tail ?? -1),
    'a position is within its stream',
  );
  assert.ok(queue !== 'parked' || fence === undefined, 'a parked work item is not leased');
  assert.ok(removedTail === undefined || fence !== undefined, 'only a lease outlives its stream');
}

/** The data that the group was owed, and no longer is. */
function passedBytes(before: Queue, after: Queue): number {
  const keys = [before, after].flatMap(({ streams, items }) => [
    ...streams.keys(),
    ...items.keys(),
  ]);
  return [...new Set(keys.filter((key) => !key.includes('_')))].reduce((sum, key) => {
    const [earlier, later] = [before.streams.get(key), after.streams.get(key)];
    const item = before.items.get(key);
    const from = item?.position ?? earlier?.tail ?? later?.source?.cut ?? 0;
    const to =
      after.items.get(key)?.position ?? later?.tail ?? earlier?.tail ?? item?.removedTail ?? from;
    return sum + to - from;
  }, 0);
}

/** What the command has acknowledged or discarded. */
function reportedBytes(
  { group, items }: Queue,
  after: Queue,
  entry: Buffer,
  { work }: Applied,
): number {
  const { command } = decodeCommand(entry);
  if (!('token' in command) || command.token !== group.token) return 0;
  let bytes = 0;
  if (command.op === 'work')
    for (const [index, { key, position, fence }] of command.settlements.entries()) {
      if (work?.lost.includes(index) !== false) continue;
      const item = items.get(key);
      assert.equal(item?.fence, fence, 'only the current lease settles');
      if (item.letter === undefined) bytes += position - item.position;
    }
  else if (command.action === 'discard')
    for (const [key, position] of command.cursors) {
      const item = items.get(key);
      // The same command can expire the stream first.
      if (item?.queue === 'parked' && item.position === position && after.streams.has(key))
        bytes += (item.failure?.end ?? position) - position;
    }
  return bytes;
}

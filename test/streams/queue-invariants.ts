/** What every command must preserve in the state of a consumer group, from version 4 on. */
import assert from 'node:assert/strict';
import type { KeyValues } from '../../machine/key-value-store.js';
import type { Applied } from '../../streams/state/apply.js';
import type { Cursor, Tally } from '../../streams/state/group-cursors.js';
import { keyOf, tallyOf } from '../../streams/state/group-cursors.js';
import type { Group } from '../../streams/state/groups.js';
import { covers, groupsIn } from '../../streams/state/groups.js';
import { decodeCommand } from '../../streams/state/stream-command.js';
import type { StreamRecord } from '../../streams/state/stream-record.js';
import { padded, streamKey } from '../../streams/state/stream-record.js';
import { cursorsOf } from './random-commands.js';

interface Queue {
  readonly group: Group;
  readonly tally: Tally;
  readonly cursors: ReadonlyMap<string, Cursor>;
  /** By cursor key. */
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
      cursors: new Map(cursorsOf(store, group).map((cursor) => [keyOf(cursor), cursor])),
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
    for (const [key, cursor] of after.cursors)
      checkCursor(before.cursors.get(key), cursor, after.streams.get(key));
    const missedBytes = after.tally.missedBytes - before.tally.missedBytes;
    const letterBytes = [...after.cursors]
      .filter(([key]) => !before.cursors.has(key))
      .reduce((sum, [, { letter, position }]) => sum + (letter?.end ?? position) - position, 0);
    assert.ok(missedBytes >= 0, 'missed data is never forgotten');
    assert.equal(
      passedBytes(before, after),
      reportedBytes(before, after, entry, applied) + letterBytes + missedBytes,
      'every byte is acknowledged, discarded, a dead letter or missed, and only one of them',
    );
  }
}

function checkCursor(
  before: Cursor | undefined,
  after: Cursor,
  stream: StreamRecord | undefined,
): void {
  const { position, fence, queue, letter, removedTail } = after;
  assert.ok(position >= (before?.position ?? 0), 'a position never moves back');
  assert.ok(
    position <= (letter?.end ?? removedTail ?? stream?.tail ?? -1),
    'a position is within its stream',
  );
  assert.ok(queue !== 'parked' || fence === undefined, 'a parked cursor is not leased');
  assert.ok(removedTail === undefined || fence !== undefined, 'only a lease outlives its stream');
}

/** The data that the group was owed, and no longer is. */
function passedBytes(before: Queue, after: Queue): number {
  const keys = [before, after].flatMap(({ streams, cursors }) => [
    ...streams.keys(),
    ...cursors.keys(),
  ]);
  return [...new Set(keys.filter((key) => !key.includes('_')))].reduce((sum, key) => {
    const [earlier, later] = [before.streams.get(key), after.streams.get(key)];
    const cursor = before.cursors.get(key);
    const from = cursor?.position ?? earlier?.tail ?? later?.source?.cut ?? 0;
    const to =
      after.cursors.get(key)?.position ??
      later?.tail ??
      earlier?.tail ??
      cursor?.removedTail ??
      from;
    return sum + to - from;
  }, 0);
}

/** What the command has acknowledged or discarded. */
function reportedBytes(
  { group, cursors }: Queue,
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
      const cursor = cursors.get(key);
      assert.equal(cursor?.fence, fence, 'only the current lease settles');
      if (cursor.letter === undefined) bytes += position - cursor.position;
    }
  else if (command.action === 'discard')
    for (const [key, position] of command.cursors) {
      const cursor = cursors.get(key);
      // The same command can expire the stream first.
      if (cursor?.queue === 'parked' && cursor.position === position && after.streams.has(key))
        bytes += (cursor.failure?.end ?? position) - position;
    }
  return bytes;
}

/** Random commands that often succeed: forks, trims, producers and expiry, on text and JSON, and the work of groups. */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { WorkItem } from '../../streams/state/work-items.js';
import { itemPrefix, keyOf } from '../../streams/state/work-items.js';
import type { Group } from '../../streams/state/groups.js';
import { groupsIn } from '../../streams/state/groups.js';
import type { Settlement } from '../../streams/state/leases.js';
import type { StreamCommand } from '../../streams/state/stream-command.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { offsetToken, streamAt } from '../../streams/state/stream-record.js';
import type { Dice } from '../../testing/seeded-random.js';

export const paths = ['text/a', 'text/b', 'text/c', 'json/a', 'json/b', 'json/c'];

export function randomCommands({ below, pick }: Dice) {
  /** Recent tails of each path. */
  const tails = new Map<string, string[]>();
  const some = <Item>(odds: number, item: Item) => (below(odds) === 0 ? item : undefined);
  return (store: KeyValues): [StreamCommand, Buffer] => {
    const path = pick(paths);
    const stream = streamAt(store, path);
    const tokenOf = (of: string) => pick(tails.get(of) ?? ['-1']);
    const contentType = path.startsWith('json') ? 'application/json' : 'text/plain';
    const messages = 1 + below(pick([3, 3, 3, 30, 30, 500, 500, below(5) === 0 ? 50_000 : 3]));
    const bytes = Buffer.from(`${below(1e6)},`.repeat(messages));
    if (stream === undefined) {
      const source = path.slice(0, -1) + pick(['a', 'b', 'c']);
      const fork = some(2, { source, anchor: tokenOf(source), skip: some(2, below(4)) });
      const ttlSeconds = some(4, 1 + below(60));
      return [{ op: 'create', path, contentType, isClosed: false, ttlSeconds, ...fork }, bytes];
    }
    const position = Math.max(0, stream.tail - (some(8, 1) ?? 0));
    const tail = offsetToken(stream, { position, check: stream.tailCheck });
    tails.set(path, [...(tails.get(path) ?? []).slice(-8), tail]);
    if (below(stream.isClosed ? 3 : 20) === 0) return [{ op: 'delete', path }, Buffer.alloc(0)];
    const producer = some(8, { id: 'p', epoch: below(2), sequence: below(3) });
    const trimBefore = some(6, tokenOf(path));
    const sequence = some(10, String(below(100)));
    return [
      { op: 'append', path, contentType, closes: below(60) === 0, producer, trimBefore, sequence },
      bytes,
    ];
  };
}

export const itemsOf = (store: KeyValues, group: Group) =>
  [...store.entries<WorkItem>({ prefix: itemPrefix(group) })].map(([, item]) => item);

/** `store` may be behind, so tokens and fences are often stale. With `strays`, some positions are out of range. */
export function groupCommand({ below, pick }: Dice, store: KeyValues, strays = false): Buffer {
  const noBytes = Buffer.alloc(0);
  const name = pick(['', 'text/', 'json/a']);
  const group = groupsIn(store).find((each) => each.name === name);
  if (group === undefined) {
    const settings = {
      prefix: name,
      onFailure: 'skip',
      trim: name === 'text/',
      skipsExisting: below(2) === 0,
    } as const;
    return encodeCommand({ op: 'group', action: 'create', name, ...settings }, noBytes);
  }
  const { token } = group;
  const cursors = itemsOf(store, group);
  if (below(60) === 0)
    return encodeCommand({ op: 'group', action: 'delete', name, token }, noBytes);
  if (below(6) === 0) {
    const selected = cursors.map((item) => [keyOf(item), item.position] as const);
    return encodeCommand(
      { op: 'group', action: pick(['retry', 'discard'] as const), name, token, cursors: selected },
      noBytes,
    );
  }
  let letterBytes = 0;
  const settlements = cursors.map((item): Settlement => {
    const end = item.letter?.end ?? item.removedTail ?? streamAt(store, item.path)?.tail ?? 0;
    const check = streamAt(store, item.path)?.tailCheck;
    const lease = {
      check,
      key: keyOf(item),
      fence: item.fence ?? 'stale',
      position: item.position,
      attempts: below(3),
    };
    if (strays && below(8) === 0)
      return { ...lease, outcome: 'renew', position: pick([item.position - 1, end + 1]) };
    if (below(2) === 0 || end === item.position)
      return {
        ...lease,
        outcome: pick(['renew', 'release'] as const),
        position: pick([end, item.position]),
      };
    const hasLetter = below(2) === 0 || undefined;
    if (hasLetter) letterBytes += end - item.position;
    return { ...lease, outcome: 'park', failure: { error: 'no', end, check }, hasLetter };
  });
  const limits = {
    leaseMs: below(2000),
    attemptsMax: 3,
    claims: below(4),
    takesSuspect: below(2) === 0,
  };
  return encodeCommand(
    { op: 'work', name, token, worker: 1, settlements, ...limits },
    Buffer.alloc(letterBytes),
  );
}

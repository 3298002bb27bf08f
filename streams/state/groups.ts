/**
 * The consumer groups of one log. The reserved log lists every group, and a shard those whose prefix it serves.
 *
 * | key                       | value                                                    |
 * | ------------------------- | -------------------------------------------------------- |
 * | `groups`                  | every `Group`                                            |
 * | `groups-deleted`          | the tokens of recently deleted groups                    |
 * | `data/GROUP/c/KEY`        | a `WorkItem` (work-items.ts)                            |
 * | `data/GROUP/QUEUE/MS/KEY` | null; the work items by queue and due time                  |
 * | `data/GROUP/d/KEY`        | a zero byte and a dead letter's data (dead-letters.ts)   |
 * | `data/GROUP/x`            | for an exclusive group, the KEY of its leased work item     |
 * | `data/GROUP/t`            | a `Tally`                                                |
 *
 * GROUP is an id like that of a stream, so the keys of a deleted group are removed like a stream's data.
 */
import { canonicalName, isPlainName } from '../../common/stream-names.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { Rejected } from './rejected.js';
import { padded } from './stream-record.js';

/** The number of groups is limited because every append is compared with each group's prefix. */
export const groupsMax = 256;

/** The streams of schedules. A group with a shorter prefix does not receive them. */
export const schedulesPrefix = '__schedules/';

const groupsKey = 'groups';
const noGroups: readonly Group[] = [];

/** What all workers of a group must agree on. */
export interface GroupSettings {
  /** The path prefix of the group's streams, percent-encoded. */
  readonly prefix: string;
  /** At the attempt limit, `park` stops the stream, and `skip` continues after saving a dead letter. */
  readonly onFailure: 'park' | 'skip';
  /** Whether each stream is trimmed to what all of its groups have acknowledged. */
  readonly trim: boolean;
}

export interface GroupIdentity {
  readonly name: string;
  /** The same in every log, and new when the name is used again. */
  readonly token: string;
}

export interface Group extends GroupSettings, GroupIdentity {
  /** One more than the offset at which this log recorded the group. */
  readonly id: number;
  /** In the reserved log: while the group is being added to the shards, whether their existing data is skipped. */
  readonly skipsExisting: boolean;
  /** The first path that the scan of existing streams has not reached. Absent when the scan is complete. */
  readonly scanFrom?: string | undefined;
}

export function isSchedule({ name, prefix }: Group): boolean {
  return prefix === `${schedulesPrefix}${name}/`;
}

/** The one stream of a schedule. */
export function ticksPath(name: string): string {
  return `${schedulesPrefix}${name}/ticks`;
}

export function groupsIn(store: KeyValues): readonly Group[] {
  return rawOf(store).shared<Group[]>(groupsKey)?.value ?? noGroups;
}

export function groupNamed(store: KeyValues, name: string): Group | undefined {
  return groupsIn(store).find((group) => group.name === name);
}

export function existingGroup(store: KeyValues, { name, token }: GroupIdentity): Group {
  const group = groupNamed(store, name);
  if (group?.token === token) return group;
  throw new Rejected('STREAM_NOT_FOUND', `consumer group ${name} was deleted`);
}

/** Undefined removes the group. */
export function writeGroup(store: KeyValues, name: string, group: Group | undefined): void {
  const groups = [
    ...groupsIn(store).filter((each) => each.name !== name),
    ...(group ? [group] : []),
  ];
  if (groups.length === 0) store.delete(groupsKey);
  else store.set(groupsKey, groups);
}

export function covers({ prefix }: Pick<GroupSettings, 'prefix'>, path: string): boolean {
  const name = isPlainName(path) ? path : canonicalName(path);
  return (
    name.startsWith(prefix) &&
    (prefix.startsWith(schedulesPrefix) || !name.startsWith(schedulesPrefix))
  );
}

/** Returns disjoint key prefixes in order. Every spelling of the prefix starts with its plain characters, or with an escape among them. */
export function spellingStarts(prefix: string): string[] {
  const [plain = ''] = /^[\w./-]*/.exec(prefix) ?? [];
  return [...Array.from(plain, (_, length) => `${plain.slice(0, length)}%`), plain].sort();
}

/** Whether a group would trim the input of a reducer for the prefix. It does not save the reducer's state first. */
export function trimsUnder(group: Pick<GroupSettings, 'prefix' | 'trim'>, prefix: string): boolean {
  const overlaps = group.prefix.startsWith(prefix) || prefix.startsWith(group.prefix);
  return group.trim && overlaps && !group.prefix.startsWith(schedulesPrefix);
}

export function groupsCovering(store: KeyValues, path: string): readonly Group[] {
  const groups = groupsIn(store);
  return groups.length === 0 ? groups : groups.filter((group) => covers(group, path));
}

export function hasScanned({ scanFrom }: Group, path: string): boolean {
  return scanFrom === undefined || path < scanFrom;
}

/** Throws STREAM_CONFLICT if a worker asks for other settings than the group has. */
export function checkSettings(group: Group, wanted: GroupSettings): void {
  for (const name of ['prefix', 'onFailure', 'trim'] as const) {
    if (group[name] === wanted[name]) continue;
    const [existing, given] = [group, wanted].map((each) => JSON.stringify(each[name]));
    throw new Rejected(
      'STREAM_CONFLICT',
      `consumer group ${group.name} exists with ${name} ${existing}, not ${given}; pass ${existing} to keep its positions. ` +
        `A group with another name, or one that is deleted and created again, processes all appends again, unless from: 'end' skips them`,
    );
  }
}

/** A fence or a group's token. A restore reuses offsets, but these keep increasing as long as the clocks do. */
export function tokenAt(timeMs: number, offset: number): string {
  return `${padded(timeMs)}_${padded(offset)}`;
}

/** What `Applied.changed` has when a group may have new work. No stream path contains a space. */
export function groupChange(name: string): string {
  return `group ${name}`;
}

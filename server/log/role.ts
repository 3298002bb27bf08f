/**
 * Whether a log holds entries or state machines. The first machine of a log records that in a `role` batch, and so does each
 * step by which machines leave a log that an earlier release has mixed (node/logs/separation.ts). A batch replaces the whole
 * record.
 */
import assert from 'node:assert/strict';
import { asCount, asFields, malformed } from '../disk/json-file.js';
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { entryLengthBytes } from '../../proto/limits.js';
import type { LogContent } from '../../proto/machine-log.js';
import { isMachineLog } from '../../proto/machine-log.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import type { ReclaimedRange } from '../../proto/space.js';
import type { Cursors } from './cursors.js';

export type Role = MachinesRole | EntriesRole;

export interface MachinesRole {
  readonly holds: 'machines';
  /** Set if the log began as a copy: its first lineage, and that of its source. */
  readonly copied?: { readonly lineage: number; readonly sourceLineage: number };
}

/** A log that its machines have left, or are leaving. */
export interface EntriesRole {
  readonly holds: 'entries';
  /** No machine writes from here on. The machines' new log begins as a copy up to this offset, where a segment starts. */
  readonly recordsEnd: number;
  /** Set once the new log is complete and the machines' cursors are gone: the records that no entry precedes. */
  readonly obsolete?: ReclaimedRange;
  /** Set with `obsolete`. There is no entry from here to `recordsEnd`, so the records there do not fail a condition. */
  readonly entriesEnd?: number;
}

interface RoleState {
  readonly role: Role | null;
  readonly cursors: Cursors;
  readonly dataEnd: number;
}

/** Appends ask for it, and a map of cursors is never modified. */
const withMachines = new WeakMap<Cursors, boolean>();

/** Tombstones and the cursor of tiered streams count too. */
export function hasMachineCursors({ cursors }: Pick<RoleState, 'cursors'>): boolean {
  const known = withMachines.get(cursors);
  if (known !== undefined) return known;
  const found = ![...cursors.keys()].every(isConsumerCursor);
  withMachines.set(cursors, found);
  return found;
}

/** `name` is undefined for the default log. */
export function contentOf(state: RoleState, name: string | undefined): LogContent {
  if (state.role !== null) return state.role.holds;
  if (hasMachineCursors(state)) return 'mixed';
  if (name === undefined || state.dataEnd > 0) return 'entries';
  return isMachineLog(name) ? 'machines' : 'unused';
}

/** Where the application's entries end, given the end of the last batch of data, which may hold records of machines. */
export function entriesEndOf(role: Role | null, dataEnd: number): number {
  if (role?.holds !== 'entries' || dataEnd > role.recordsEnd) return dataEnd;
  return Math.min(dataEnd, role.entriesEnd ?? dataEnd);
}

/** Whether the machines have stopped writing to this log, and their new log is not known to be complete. */
export function isSeparating({ role }: Pick<RoleState, 'role'>): boolean {
  return role?.holds === 'entries' && role.obsolete === undefined;
}

/** Whether the log has the state of machines that belong in another log. */
export function hasLeavingMachines(state: RoleState): boolean {
  return state.role === null ? hasMachineCursors(state) : isSeparating(state);
}

/** Where the records between the entries of a log end; undefined if it has none. Until that is decided, they may be anywhere. */
export function recordsEndOf(
  state: RoleState & { readonly endOffset: number },
): number | undefined {
  if (state.role === null) return hasMachineCursors(state) ? state.endOffset : undefined;
  return state.role.holds === 'entries' ? state.role.recordsEnd : undefined;
}

/** The cursors that remain after a batch with this role. Each kind goes with its data. */
export function cursorsWith(role: Role, before: Cursors): Cursors {
  const isFinal = (role.holds === 'machines' ? role.copied : role.obsolete) !== undefined;
  const stays = (name: string): boolean => isConsumerCursor(name) === (role.holds === 'entries');
  return isFinal ? new Map([...before].filter(([name]) => stays(name))) : before;
}

/** One entry of JSON. */
export function roleBody(role: Role): Buffer {
  return encodeEntries([Buffer.from(JSON.stringify(role))]);
}

/** Only nodes write such batches, so a malformed body is a defect, not an input. */
export function roleIn(body: Buffer): Role {
  const entries = checkEntries(body);
  assert(entries.ok && entries.count === 1, 'a role batch has one entry');
  return roleFromJson(JSON.parse(body.toString('utf8', entryLengthBytes)));
}

/** Throws DATA_CORRUPT. */
export function roleFromJson(value: unknown): Role {
  const { holds, copied, recordsEnd, obsolete, entriesEnd } = asFields(value, "the log's role");
  const countIn = (part: unknown, name: string): number =>
    asCount(asFields(part, "a part of the log's role")[name], `the log's role: ${name}`);
  if (holds === 'machines') {
    if (copied === undefined) return { holds };
    const lineage = countIn(copied, 'lineage');
    return { holds, copied: { lineage, sourceLineage: countIn(copied, 'sourceLineage') } };
  }
  if (holds !== 'entries') throw malformed("the log's role", 'known');
  return {
    holds,
    recordsEnd: asCount(recordsEnd, "the log's role: recordsEnd"),
    ...(obsolete !== undefined && {
      obsolete: { from: countIn(obsolete, 'from'), to: countIn(obsolete, 'to') },
    }),
    ...(entriesEnd !== undefined && {
      entriesEnd: asCount(entriesEnd, "the log's role: entriesEnd"),
    }),
  };
}

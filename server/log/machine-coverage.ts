/**
 * Whether a copy of the log can rebuild every state machine. A machine's cursor marks its latest snapshot, and is saved
 * after that snapshot is complete. So a copy has the machine if it reaches back to the cursor that it records.
 */
import { printable } from '../../common/printable.js';
import { isProtected, machineCursors } from './cursors.js';
import type { LogState } from './log-state.js';

export interface Coverage {
  /** The state machines that cannot be rebuilt, by name. */
  readonly missingMachines: readonly string[];
  /** True if the machines are missing because the copy was interrupted, rather than because the log was trimmed. */
  readonly isPartial: boolean;
}

export const fullCoverage: Coverage = { missingMachines: [], isPartial: false };

/** `state` is that at the end of the copy, and `start` is where the copy begins. */
export function coverageOf(state: LogState, start: number): Coverage {
  const firstOffset = Math.max(start, state.firstOffset);
  const missing = [...state.cursors].flatMap(([name, offset]) => {
    if (!isProtected(name) || offset >= firstOffset) return [];
    return machineCursors.test(name) ? name.replace(machineCursors, '') : 'streams';
  });
  const missingMachines = [...new Set(missing)].toSorted();
  return { missingMachines, isPartial: missing.length > 0 && !hasOwnTrim(state, start) };
}

/** Like `coverageOf`, for a node, which reads its evicted entries from the archive. */
export function nodeCoverageOf(state: LogState, localOffset: number): Coverage {
  return coverageOf(state, state.archive === null ? localOffset : state.firstOffset);
}

/** Whether a node has a peer's base, but not yet the snapshots that allowed the peer to delete what precedes it. */
export function isCatchingUp(state: LogState, localOffset: number): boolean {
  const lacksSnapshot = [...state.cursors].some(
    ([name, offset]) => machineCursors.test(name) && offset < localOffset,
  );
  return lacksSnapshot && !hasOwnTrim(state, localOffset);
}

/** The batch that orders a trim or an eviction follows the snapshots that allow it. */
function hasOwnTrim({ firstOffset, archive }: LogState, start: number): boolean {
  return Math.max(firstOffset, archive?.evict?.offset ?? 0) >= start;
}

/** One sentence for each missing machine, with the remedy. */
export function describeMissing({ missingMachines, isPartial }: Coverage): string[] {
  return missingMachines.map((name) => {
    const reason = isPartial
      ? 'this copy of the log ends before its latest snapshot; complete the copy, or use another'
      : 'its latest snapshot was trimmed; while the cluster runs, open a replica that still has its store, ' +
        'or remove the cursor of a retired machine';
    return `state machine ${printable(name)} cannot be rebuilt: ${reason}`;
  });
}

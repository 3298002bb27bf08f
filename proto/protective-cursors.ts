/** The cursors that keep replicated state in the log, and what remains when one is removed. */

/** Cursors of replicated state. Retention keeps what they have not read, or the state would be lost. */
export const machineCursors: RegExp = /^machine\//;

/** The cursor of the state machine of the streams. */
export const streamsCursor = 'machine/streams';

/**
 * Maps the cursor of each built-in state machine to its placeholder. If a migration finds that cursor removed, the placeholder
 * retains the copied records until the cursor is saved again. Recreating the cursor itself would assert that a snapshot follows.
 */
export const placeholderCursors: ReadonlyMap<string, string> = new Map([
  [streamsCursor, 'machine/loglog/migrated-streams'],
  ['machine/loglog/jobs', 'machine/loglog/migrated-jobs'],
]);

/** The cursors of the built-in state machines. Each marks the latest snapshot of its store. */
export const storeCursors: readonly string[] = [...placeholderCursors.keys()];

/** The cursor of tiered streams, which refer to entries of the log. It prevents every trim, but no eviction. */
export const referenceCursors: RegExp = /^archive\/streams$/;

/** Whether automatic trims must never pass this cursor. */
export function isProtected(name: string): boolean {
  return machineCursors.test(name) || referenceCursors.test(name);
}

/**
 * When the cursor of a state machine is removed, the leader leaves a tombstone: another cursor, beyond every offset,
 * so that it retains nothing. Once the log is trimmed, it is the only sign that the machine is not new.
 */
export const tombstoneOffset: number = Number.MAX_SAFE_INTEGER;

export function tombstoneOf(cursorName: string): string {
  return `removed/${cursorName}`;
}

export function isTombstoneName(name: string): boolean {
  return name.startsWith(tombstoneOf('machine/'));
}

/** Whether the cursor is the position of an application's reader. */
export function isConsumerCursor(name: string): boolean {
  return !isProtected(name) && !isTombstoneName(name);
}

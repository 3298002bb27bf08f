/** Lists the cursors of a log with their lag. */
import { withinLimits } from '../../common/call-scope.js';
import type { Batch } from '../../proto/batch.js';
import type { CursorLag } from '../../proto/cursor-lag.js';
import { firstEntryTime, lagOf } from '../../proto/cursor-lag.js';
import { tombstoneOffset } from '../../proto/protective-cursors.js';
import type { CursorPosition, ReadCursorsReply } from '../../proto/service.js';
import { ask } from '../calls.js';
import { readCursors } from './cursor.js';
import { readPage, verifyPage } from './pages.js';
import type { ReadContext } from './read-start.js';
import { attemptMs } from '../timing.js';

/** How long a client looks for the first unread entries of all cursors together. */
const lookupMsMax = 1000;

export async function readCursorLags(
  context: ReadContext,
): Promise<(CursorPosition & CursorLag)[]> {
  const all = await readCursors(context.cluster, context.signal, { withLag: true });
  const cursors = all.filter(({ offset }) => offset !== tombstoneOffset);
  return cursors.every(hasLag) ? cursors : measure(context, cursors);
}

function hasLag(cursor: ReadCursorsReply['cursors'][number]): cursor is CursorPosition & CursorLag {
  return cursor.lagBytes !== undefined && cursor.oldestWaitMs !== undefined;
}

/** Nodes before 0.12.0 report only positions. */
async function measure(
  { cluster, bounds, signal }: ReadContext,
  cursors: readonly CursorPosition[],
): Promise<(CursorPosition & CursorLag)[]> {
  const { clock } = cluster.environment;
  // Unlike the end, the status is also available to an administrator who may not read.
  const { dataEnd, firstOffset } = await ask(cluster, signal, {
    what: 'requesting the status',
    route: { type: 'leader', isOptional: true },
    attemptTimeoutMs: attemptMs,
    ask: (service, attempt) => service.status(cluster.identity(), attempt),
  });
  const times = new Map<number, number | undefined>();
  const lookUp = async (limited: AbortSignal): Promise<void> => {
    const read = async (offset: number, limit: number): Promise<Batch[]> => {
      const request = { offset, limit, waitMs: 0, isLookup: true };
      return verifyPage(await readPage(cluster, bounds, request, { type: 'any' }, limited), offset);
    };
    for (const { offset } of cursors) {
      if (offset >= dataEnd || times.has(offset)) continue;
      times.set(offset, await firstEntryTime(Math.max(offset, firstOffset), read));
    }
  };
  // The positions must be available without the permission to read, and while the archive is down.
  await withinLimits(clock, 'the lookup', { timeoutMs: lookupMsMax }, lookUp, signal).catch(
    () => {},
  );
  const nowMs = clock.wallMs();
  return cursors.map(({ name, offset }) => ({
    name,
    offset,
    ...lagOf(offset, dataEnd, times.get(offset) ?? nowMs, nowMs),
  }));
}

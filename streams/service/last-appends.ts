/**
 * Finds the last appends of a stream. Every chunk records where its appends end, also after tiering, so a scan from the
 * end costs only as much as the appends that it passes. Each operation does a bounded part of the scan.
 */
import type { LastRange, LastRequest, ResolvedOffset } from './read-operations.js';
import type { StreamService } from './stream-service.js';

/** Resolves with undefined if `isAbandoned` returns true between two steps. */
export async function findLast(
  service: StreamService,
  request: LastRequest,
  isAbandoned: () => boolean,
): Promise<LastRange | undefined> {
  let result = await service.perform('locateLast', request);
  while ('unfinished' in result) {
    await service.nextTurn();
    if (isAbandoned()) return undefined;
    result = await service.perform('locateLast', { ...request, resumed: result.unfinished });
  }
  return result;
}

/** Where a follower of the range begins. */
export function startOfRange({ stream, from, startOffset }: LastRange): ResolvedOffset {
  return { stream, position: from, offset: startOffset, isAtStart: true };
}

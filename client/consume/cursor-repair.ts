/** How an operator inspects and moves the cursor of a consumer. Each write ends the hold, so the consumer has to obey it. */
import { sleep } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import type { CursorLag } from '../../proto/cursor-lag.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import type { ConsumerState, CursorPosition } from '../../proto/service.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { readCursors, saveCursor } from '../read/cursor.js';
import type { ReadContext } from '../read/read-start.js';
import type { Placement } from './new-cursor.js';
import { locate } from './new-cursor.js';

const obeyPollMs = 100;

export type ConsumerDetails = CursorPosition & CursorLag & ConsumerState;

/** Asks the leader, which alone knows the holders and their failures. */
export async function readConsumers(
  cluster: ClusterView,
  signal: AbortSignal,
): Promise<ConsumerDetails[]> {
  const cursors = await readCursors(cluster, signal, { withConsumers: true });
  return cursors
    .filter(({ name }) => isConsumerCursor(name))
    .map((cursor) => ({ lagBytes: 0, oldestWaitMs: 0, ...cursor }));
}

export interface Destination extends Placement {
  /** With `expect`, a cursor that is already further stays there. */
  readonly isForward?: boolean;
}

/** Moves or creates a cursor, and returns its new offset. With `expect`, it does so only from that position. */
export async function setCursor(
  context: ReadContext,
  name: string,
  placement: Destination,
  expect?: number,
): Promise<number> {
  const { cluster, bounds, signal } = context;
  const known = await bounds.end(true, signal);
  // The advice of a refused trim, or to undo a move, can name an offset inside an entry. The cursor then goes to the next one.
  const position = await locate(context, placement, known).catch((error: unknown) => {
    const { code, end } = asLogLogError(error);
    if (code !== 'OFFSET_INVALID' || end === undefined) throw error;
    return locate(context, { ...placement, from: end }, known);
  });
  if (placement.isForward && expect !== undefined && position.offset <= expect) return expect;
  await saveCursor(cluster, { name, ...position, ...(expect !== undefined && { expect }) }, signal);
  const read = async () =>
    (await readConsumers(cluster, signal)).find((each) => each.name === name);
  await untilObeyed(cluster.environment.clock, `cursor ${name}`, read, signal);
  return position.offset;
}

/** Waits until the holder of a cursor with a checkpoint has saved an operator's move. Any other cursor needs no wait. */
export async function untilObeyed(
  clock: Clock,
  title: string,
  read: () => Promise<Pick<ConsumerState, 'holder' | 'isMoving'> | undefined>,
  signal: AbortSignal,
): Promise<void> {
  const beganMs = clock.monotonicMs();
  const { isMoving = false, holder } = (await read()) ?? {};
  // After its lease, the holder gives up, or another takes over at the old position.
  for (const endMs = beganMs + (holder?.leaseLeftMs ?? 0); isMoving;) {
    await sleep(clock, obeyPollMs, signal);
    const state = await read();
    if (clock.monotonicMs() < endMs && state?.isMoving === true) continue;
    if (clock.monotonicMs() < endMs) return;
    const message = `the consumer of ${title} has not confirmed the move of its checkpoint; check that it runs and reaches its database, and see where it is before you repeat the command`;
    throw new LogLogError('UNAVAILABLE', message, { outcome: 'unknown' });
  }
}

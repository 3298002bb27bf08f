/** How an operator inspects and moves the cursor of a consumer. Each write ends the hold, so the consumer has to obey it. */
import type { CursorLag } from '../../proto/cursor-lag.js';
import { asLogLogError } from '../../proto/errors.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import type { ConsumerState, CursorPosition } from '../../proto/service.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { readCursors, saveCursor } from '../read/cursor.js';
import type { ReadContext } from '../read/read-start.js';
import type { Placement } from './new-cursor.js';
import { locate } from './new-cursor.js';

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
  return position.offset;
}

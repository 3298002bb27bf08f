/** A consumer's saved position. The log stores it, and retains the entries that the consumer has not read. */
import { checkOptions } from '../../common/option-types.js';
import type {
  CursorConditions,
  ReadCursorsReply,
  ReadCursorsRequest,
  SaveCursorRequest,
} from '../../proto/service.js';
import { checkPlace } from '../arguments.js';
import type { CallOptions, Within } from '../../common/call-scope.js';
import { callOptionTypes } from '../../common/call-scope.js';
import { ask, LogBounds } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { internal } from '../internal.js';
import { stallMsMax } from '../timing.js';
import { verifyPosition } from './saved-position.js';

/** Resolves with the log that stores a cursor; undefined if that does not exist, and is not to be created. */
export type FindLog = (
  creates: boolean,
  signal: AbortSignal,
) => ClusterView | Promise<ClusterView | undefined>;

/** A consumer's named position in the log, as returned by `client.cursor`. It is replicated with the log. */
export class Cursor {
  /** The name that was passed to `client.cursor`. */
  readonly name: string;
  readonly #findLog: FindLog;
  readonly #within: Within;

  constructor(findLog: FindLog, name: string, within: Within) {
    this.#findLog = findLog;
    this.name = name;
    this.#within = within;
  }

  /**
   * Returns the last saved offset, or undefined if there is none. `client.read` accepts either as `from`.
   *
   * ```js
   * const from = await client.cursor('audit').position();
   * for await (const { data } of client.read({ from })) console.log(data.toString());
   * ```
   */
  async position(options: CallOptions = {}): Promise<number | undefined> {
    checkOptions('position', options, callOptionTypes);
    return this.#within('reading the cursor', options, async (signal) => {
      const log = await this.#findLog(false, signal);
      return log === undefined ? undefined : readPosition(log, this.name, signal);
    });
  }

  /**
   * Records that every entry up to a position, or before an offset, has been processed. Each call writes to the log, so save periodically
   * rather than after every entry. A running `consume` continues at the new position. The write is skipped if only cursor saves lie between the old and the new position.
   *
   * ```js
   * const cursor = client.cursor('audit');
   * let position;
   * for await (const entry of client.read({ from: await cursor.position(), limit: 100 })) position = entry.position;
   * if (position !== undefined) await cursor.save(position);
   * ```
   */
  async save(position: string | number, options: CallOptions = {}): Promise<void> {
    checkOptions('save', options, callOptionTypes);
    await this.#save(options, checkPlace('position', position));
  }

  /**
   * Deletes the cursor. Call it when the consumer is permanently retired.
   *
   * ```js
   * await client.cursor('audit').remove();
   * ```
   */
  async remove(options: CallOptions = {}): Promise<void> {
    checkOptions('remove', options, callOptionTypes);
    await this.#save(options);
  }

  /** Like `save`, with conditions. */
  [internal](
    offset: number,
    conditions: CursorConditions,
    options: CallOptions = {},
  ): Promise<void> {
    return this.#save(options, offset, conditions);
  }

  async #save(
    options: CallOptions,
    place?: string | number,
    conditions: CursorConditions = {},
  ): Promise<void> {
    await this.#within('saving the cursor', options, async (signal) => {
      const log = await this.#findLog(place !== undefined, signal);
      if (log === undefined) return;
      const context = { cluster: log, bounds: new LogBounds(log, signal), signal };
      const verified = typeof place === 'string' && (await verifyPosition(context, place));
      const target = typeof place === 'number' ? { offset: place } : verified;
      await saveCursor(log, { ...conditions, name: this.name, ...target }, signal);
    });
  }
}

export async function saveCursor(
  cluster: ClusterView,
  request: SaveCursorRequest,
  signal: AbortSignal,
): Promise<void> {
  await ask(cluster, signal, {
    what: 'saving the cursor',
    route: { type: 'leader' },
    attemptTimeoutMs: stallMsMax,
    finalCodes: ['OFFSET_BEYOND_END', 'HISTORY_CHANGED'],
    ask: (service, attempt) => service.saveCursor({ ...request, ...cluster.identity() }, attempt),
  });
}

/** Returns undefined if there is no such cursor. */
export async function readPosition(
  cluster: ClusterView,
  name: string,
  signal: AbortSignal,
): Promise<number | undefined> {
  const cursors = await readCursors(cluster, signal, { name });
  return cursors.find((cursor) => cursor.name === name)?.offset;
}

export async function readCursors(
  cluster: ClusterView,
  signal: AbortSignal,
  request: ReadCursorsRequest = {},
): Promise<ReadCursorsReply['cursors']> {
  return (await readCursorsReply(cluster, signal, request)).cursors;
}

export function readCursorsReply(
  cluster: ClusterView,
  signal: AbortSignal,
  request: ReadCursorsRequest = {},
): Promise<ReadCursorsReply> {
  return ask(cluster, signal, {
    what: 'reading the cursors',
    route: { type: request.withConsumers === true ? 'leader' : 'any' },
    attemptTimeoutMs: stallMsMax,
    ask: (service, attempt) => service.readCursors({ ...request, ...cluster.identity() }, attempt),
  });
}

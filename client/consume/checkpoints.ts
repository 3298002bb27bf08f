/** Keeps the position of a consumer in its application's database. The cursor then only follows it, to hold back trims and to show lag. */
import { sleep, untilAborted, withinLimits } from '../../common/call-scope.js';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { Checkpoint, CheckpointKey } from './consume-options.js';
import { cursorTitle } from './cursor-commands.js';
import type { Attempt, KnownCursor, Mark, Place, Source } from './source.js';

/** How often an idle or failing consumer checks whether its position was deleted or changed. */
const watchMs = 1000;

export class SavedPosition<At extends Place> {
  readonly #checkpoint: Checkpoint<unknown>;
  readonly #source: Source<At, Attempt>;
  readonly #key: CheckpointKey;
  /** Where a missing position begins, if the options describe a moment. It holds until a position has been seen. */
  #initial: string | undefined;
  /** What the holder last found or wrote. */
  #known: string | undefined;
  /** It is odd during a transaction, and changes with each. */
  #changes = 0;

  constructor(checkpoint: Checkpoint<unknown>, source: Source<At, Attempt>) {
    this.#checkpoint = checkpoint;
    this.#source = source;
    this.#key = { source: source.key, name: source.cursor.name };
  }

  /** Fixes the meaning of `'end'`, `since` or `last` at the call of `consume`, whenever the database is first reached. */
  async fixStart(signal: AbortSignal): Promise<void> {
    this.#initial = await this.#source.positionOf(undefined, signal);
  }

  /** Throws if the cursor has passed entries without a checkpoint, because a missing position would apply them again. */
  async refuseReplay({ offset, end }: KnownCursor<At>, signal: AbortSignal): Promise<void> {
    const source = this.#source;
    if ((await source.readReport(signal))?.hasCheckpoint === true) return;
    const start = await source.resolve(await source.positionOf(undefined, signal), signal);
    const isAtStart = await source.hasReached(start.offset, offset < end ? offset : end, signal);
    if (isAtStart || (await this.read(signal)) !== undefined) return;
    const position = await source.positionOf(offset, signal);
    const message = `${cursorTitle(source.cursor)} has passed entries without a checkpoint; for its first run with one, pass from: '${position}' to continue there, or from: 'start' to handle them again`;
    throw new LogLogError('CONDITION_FAILED', message, { position });
  }

  async read(signal: AbortSignal): Promise<string | undefined> {
    const reading = Promise.resolve(this.#checkpoint.read(this.#key));
    const position: unknown = (await untilAborted(reading, signal)) ?? undefined;
    if (position === undefined) return undefined;
    if (typeof position !== 'string')
      throw this.#mistake(`read must return a string or undefined, got ${shown(position)}`);
    this.#initial = undefined;
    return position;
  }

  /** False also if the database does not answer. */
  isMissing(signal: AbortSignal): Promise<boolean> {
    return withinLimits(
      this.#source.environment.clock,
      'reading the checkpoint',
      { timeoutMs: watchMs },
      (own) => this.read(own),
      signal,
    ).then(
      (position) => position === undefined,
      () => false,
    );
  }

  /** Throws unless the consumer can continue at a position that `read` has returned. */
  async resolve(position: string, signal: AbortSignal): Promise<Mark<At>> {
    try {
      return await this.#source.resolve(position, signal);
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'WRONG_CLUSTER') throw error;
      const message =
        `the checkpoint of ${cursorTitle(this.#source.cursor)} was saved by a replica of another cluster, and one that starts with an empty data directory is a new cluster; ` +
        "check the addresses and data directory of every replica. If this replica's are right, stop the other one, and then rebuild: empty the derived tables and delete the position in one transaction";
      throw new LogLogError('WRONG_CLUSTER', message, { cause: error });
    }
  }

  /** Returns where the holder continues, and first creates a missing position. */
  async load(signal: AbortSignal): Promise<Mark<At>> {
    for (;;) {
      this.#changes += 2;
      const position = (this.#known = await this.read(signal));
      if (position !== undefined) return this.resolve(position, signal);
      const first = this.#initial ?? (await this.#source.positionOf(undefined, signal));
      await this.transact(async () => first, signal);
    }
  }

  /** Runs `work` and saves the position that it returns, unless the position has changed since `load`. */
  async transact(
    work: (transaction: unknown) => Promise<string>,
    signal: AbortSignal,
  ): Promise<boolean> {
    let position: string | undefined;
    const run = async (transaction: unknown): Promise<string> =>
      (position = await work(transaction));
    this.#changes += 1;
    try {
      const running = Promise.resolve(
        this.#checkpoint.transact(this.#key, this.#known, run, signal),
      );
      const isCommitted: unknown = await untilAborted(running, signal);
      if (isCommitted === false) return false;
      if (isCommitted !== true || position === undefined)
        throw this.#mistake('transact must await its work and return true, or else return false');
      this.#known = position;
      return true;
    } finally {
      this.#changes += 1;
    }
  }

  /**
   * Saves the offset to which an operator has moved the cursor from `previous`. The cursor lags behind the position, so a move
   * forward must not take that back.
   */
  async obey(previous: At, offset: At, signal: AbortSignal): Promise<void> {
    const position = await this.#source.positionOf(offset, signal);
    do {
      const found = (this.#known = await this.read(signal));
      const mark = found && (await this.#source.resolve(found, signal).catch(() => undefined));
      if (mark && offset > previous && mark.offset >= offset) return;
    } while (!(await this.transact(async () => position, signal)));
  }

  /** Resolves when something other than this holder has changed the position. */
  async untilChanged(signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(this.#source.environment.clock, watchMs, signal);
      const changes = this.#changes;
      if (changes % 2 === 1) continue;
      // The next transaction reports an outage of the database.
      const position = await this.read(signal).catch(() => this.#known);
      if (position !== this.#known && this.#changes === changes) return;
    }
  }

  #mistake(reason: string): LogLogError {
    const message = `the checkpoint of ${cursorTitle(this.#source.cursor)} is invalid: ${reason}`;
    return new LogLogError('INVALID_ARGUMENT', message);
  }
}

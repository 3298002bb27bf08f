/**
 * Where a state comes from. A store saves the chain value of the last batch that it has read, and is compared with the
 * log whenever it is opened or loses its place. Only a verified replica writes snapshots or moves cursors, because the
 * commands that could correct it are deleted afterwards.
 */
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { verifyPage } from '../client/read/pages.js';
import type { Batch } from '../proto/batch.js';
import type { ChainPoint } from '../proto/chain-point.js';
import { adjoins, pointAfter } from '../proto/batch.js';
import { entriesOf } from '../proto/entries.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import type { StateMetadata, StateStore } from './store/state-store.js';

/** A node that lags returns an empty page after this long, and the request is repeated. */
const pageWaitMs = 1000;

export type Doubt = NonNullable<StateMetadata['doubt']>;

export class Provenance {
  /** The end of the last batch that was read. Undefined until the store has been compared with the log. */
  point: ChainPoint | undefined;
  /** Called when `doubt` has changed. */
  onChange: () => void = () => {};
  #doubt: Doubt | undefined;

  constructor({ applied, metadata }: StateStore<unknown>) {
    this.#doubt = metadata === undefined && applied > 0 ? 'unproven' : metadata?.doubt;
  }

  get doubt(): Doubt | undefined {
    return this.#doubt;
  }

  set doubt(doubt: Doubt | undefined) {
    if (doubt === this.#doubt) return;
    this.#doubt = doubt;
    this.onChange();
  }

  get isVerified(): boolean {
    return this.#doubt === undefined;
  }

  /** The warning for a snapshot that is due, but may not be written. */
  get refusal(): LogLogError {
    const [cause, remedy] =
      this.#doubt === 'diverged'
        ? [
            'has diverged from another',
            'delete the stores of the incorrect replicas and restart them',
          ]
        : [
            'has a store without metadata, which cannot be verified',
            'implement metadata in the store',
          ];
    const message = `this replica ${cause}, so it writes no snapshot, and the log keeps growing; ${remedy}, or call snapshot() on a correct replica`;
    return new LogLogError('CONDITION_FAILED', message);
  }
}

export function aheadError(
  { name, directory }: { readonly name: string; readonly directory?: string },
  applied: number,
): LogLogError {
  const message =
    `the store of machine ${name}${directory === undefined ? '' : ` in ${directory}`} has commands up to offset ` +
    `${applied} that the log has lost, and may be their last copy; its content is unchanged; to keep it, run ` +
    "'loglog salvage'; to give it up, move the store aside and restart";
  return new LogLogError('DATA_CORRUPT', message);
}

/** A log and its end, as a leader has just confirmed it. */
export interface LogView {
  readonly client: Client;
  readonly end: number;
  readonly signal: AbortSignal;
}

export type Verdict =
  /** The store reflects a prefix of the log. */
  | { readonly name: 'matches'; readonly point: ChainPoint }
  /** The log ends before the store's offset, has another history there, or begins after it. */
  | { readonly name: 'ahead' | 'differs' | 'behind' };

/**
 * Releases before 0.6.0 save no chain value, and carry along an outdated one. Such a store is accepted if it belongs to
 * the log's lineage and its offset lies between two entries.
 */
export async function compareWithLog(
  log: LogView,
  applied: number,
  saved: ChainPoint | undefined,
  isOtherLineage: boolean,
): Promise<Verdict> {
  if (applied > log.end) return { name: 'ahead' };
  if (saved !== undefined && saved.end > log.end) return { name: 'differs' };
  const atSaved = saved && (await unlessTrimmed(batchAt(log, saved.end)));
  if (saved && atSaved && !adjoins(atSaved, saved)) return { name: 'differs' };
  if (saved !== undefined && saved.end >= applied)
    return atSaved ? { name: 'matches', point: saved } : { name: 'behind' };
  const batch = await unlessTrimmed(batchAt(log, applied));
  if (batch === undefined) return { name: 'behind' };
  if (isOtherLineage || !hasBoundary(batch, applied)) return { name: 'differs' };
  return { name: 'matches', point: pointAfter(batch.header) };
}

/** The proof for a store that is at this offset of the log. Throws OFFSET_TRIMMED. */
export async function pointAt(log: LogView, offset: number): Promise<ChainPoint> {
  return pointAfter((await batchAt(log, offset)).header);
}

/** The batch that holds the offset, or the last one at the end of the log. */
async function batchAt({ client, end, signal }: LogView, wanted: number): Promise<Batch> {
  const offset = wanted === end ? end - 1 : wanted;
  for (;;) {
    const page = await client[internal].lookUpPage({
      offset,
      limit: 1,
      waitMs: pageWaitMs,
      signal,
    });
    const [batch] = verifyPage(page, offset);
    if (batch !== undefined) return batch;
  }
}

async function unlessTrimmed(batch: Promise<Batch>): Promise<Batch | undefined> {
  try {
    return await batch;
  } catch (error) {
    if (asLogLogError(error).code === 'OFFSET_TRIMMED') return undefined;
    throw error;
  }
}

function hasBoundary(batch: Batch, offset: number): boolean {
  if (offset === batch.header.offset || offset === pointAfter(batch.header).end) return true;
  return [...entriesOf(batch)].some(({ end }) => end === offset);
}

/** Checks that stores can seed a log, and turns them into its first snapshots. */
import { printable } from '../../../common/printable.js';
import { systemClock, systemRandom } from '../../../common/system.js';
import { snapshotOf } from '../../../machine/snapshots/detached-snapshot.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { LogLogError } from '../../../proto/errors.js';
import type { LineageEnvironment, Seed } from '../../../server/index.js';
import { systemDisk } from '../../../server/index.js';
import { isTiered } from '../../../streams/state/packing.js';
import { machineName as streamsMachine } from '../../../streams/state/stream-command.js';
import type { StoredState } from './stored-state.js';

export const environment: LineageEnvironment = {
  disk: systemDisk,
  clock: systemClock,
  random: systemRandom,
};

export interface Salvaged {
  readonly machine: string;
  /** The offset of the lost log that its state had reached. */
  readonly applied: number;
  /** Absent for the reserved log of a new cluster. */
  readonly log?: string;
  /** The path of its store. Absent for a shard that was created empty. */
  readonly store?: string;
}

export function salvagedFrom({ name, path, store }: StoredState, log?: string): Salvaged {
  return { machine: name, applied: store.applied, ...(log !== undefined && { log }), store: path };
}

export function seedOf({ name, store }: Pick<StoredState, 'name' | 'store'>): Seed {
  return { name, applied: store.applied, snapshotAt: (offset) => snapshotOf(name, store, offset) };
}

/** Throws unless the stores are usable, and belong to different machines of one log. `remedy` is for mixed logs. */
export function checkStores(stores: readonly StoredState[], remedy: string): void {
  for (const [index, state] of stores.entries()) {
    const { path, name, logId } = state;
    const others = stores.slice(0, index);
    checkStore(state);
    if (others.some((other) => other.logId !== logId))
      throw invalid(`${path} belongs to another log than the stores before it; ${remedy}`);
    if (others.some((other) => other.name === name))
      throw invalid(
        `${path} is a second store of machine ${printable(name)}; pass only the most recent one`,
      );
  }
}

/** Throws DATA_CORRUPT and CONFIG_INVALID. */
export function checkStore({ path, name, store }: StoredState): void {
  // An interrupted rebuild leaves a store at offset 0, and so does damage.
  if (store.applied === 0)
    throw new LogLogError(
      'DATA_CORRUPT',
      `${path} is damaged or incomplete; use that of another node, or leave it out`,
    );
  if (name === streamsMachine && store instanceof KeyValueStore && isTiered(store))
    throw invalid(
      `${path} has tiered streams, whose data is in the archive; restore the archive instead`,
    );
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}

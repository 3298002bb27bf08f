/** Creates a single-node cluster from the stores of state machines whose log is lost. */
import { printable } from '../common/printable.js';
import { systemClock, systemRandom } from '../common/system.js';
import { snapshotOf } from '../machine/snapshots/detached-snapshot.js';
import { KeyValueStore } from '../machine/store/key-value-store.js';
import { LogLogError } from '../proto/errors.js';
import type { SeededCluster } from '../server/index.js';
import { createSeededLog, systemDisk } from '../server/index.js';
import { isTiered } from '../streams/state/packing.js';
import { machineName as streamsMachine } from '../streams/state/stream-command.js';
import type { StoredState } from './stored-state.js';
import { openStoredState } from './stored-state.js';

export interface Salvaged {
  readonly machine: string;
  /** The offset of the lost log that its state had reached. */
  readonly applied: number;
}

/** Each path is a LevelDB directory or a SQLite database. Their content is not changed. */
export async function salvage(
  paths: readonly string[],
  directory: string,
  cluster: SeededCluster,
): Promise<Salvaged[]> {
  const sources: StoredState[] = [];
  try {
    for (const path of paths) sources.push(await openStoredState(path));
    sources.forEach((source, i) => check(source, sources.slice(0, i)));
    const seeds = sources.map(({ name, store }) => ({
      name,
      applied: store.applied,
      snapshotAt: (offset: number) => snapshotOf(name, store, offset),
    }));
    const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
    await createSeededLog(environment, directory, cluster, seeds);
    return seeds.map(({ name, applied }) => ({ machine: name, applied }));
  } finally {
    for (const { store } of sources) await store.close();
  }
}

function check({ path, name, logId, store }: StoredState, others: readonly StoredState[]): void {
  const invalid = (reason: string): LogLogError =>
    new LogLogError('CONFIG_INVALID', `${path} ${reason}`);
  // An interrupted rebuild leaves a store at offset 0, and so does damage.
  if (store.applied === 0)
    throw new LogLogError(
      'DATA_CORRUPT',
      `${path} is damaged or incomplete; use that of another node, or leave it out`,
    );
  if (others.some((other) => other.logId !== logId))
    throw invalid(
      'belongs to another log than the stores before it; pass only stores of the default log, ' +
        'because the machines of a named log are rebuilt from its replica in logs/',
    );
  if (others.some((other) => other.name === name))
    throw invalid(`is a second store of machine ${printable(name)}; pass only the most recent one`);
  if (name === streamsMachine && store instanceof KeyValueStore && isTiered(store))
    throw invalid('has tiered streams, whose data is in the archive; restore the archive instead');
}

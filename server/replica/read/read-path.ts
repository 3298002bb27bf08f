/** The parts of a replica that read committed entries, from the disk or the archive. */
import { Buckets } from '../../archive/bucket.js';
import { History } from '../archiving/history.js';
import type { Consensus } from '../consensus.js';
import type { ReplicaContext } from '../replica-context.js';
import { CursorLags } from './cursor-lags.js';
import { Readers } from './readers.js';

export interface ReadPath {
  readonly buckets: Buckets;
  readonly history: History;
  readonly readers: Readers;
  readonly cursorLags: CursorLags;
}

export function createReadPath(
  { settings: { logger }, directory, environment, handlers }: ReplicaContext,
  { store, clusterClock }: Consensus,
  expectsArchive: () => boolean,
): ReadPath {
  const { clock, coldCache, openStore } = environment;
  const buckets = new Buckets(openStore, directory.identity.clusterId);
  const history = new History({ store, clock, logger, buckets, coldCache, expectsArchive });
  const readers = new Readers(store, history, clock, handlers.onFailed);
  const cursorLags = new CursorLags({ clock, nowMs: () => clusterClock.nowMs(), store, history });
  return { buckets, history, readers, cursorLags };
}

/**
 * The Prometheus metrics of one replica. Where etcd has a metric with the same meaning, the name is the same
 * after the prefix.
 */
import type { Clock } from '../../common/clock.js';
import type { Metrics } from '../../common/metrics.js';
import { DiskForecast } from '../disk/disk-forecast.js';
import { DiskRoom } from '../disk/disk-room.js';
import type { RaftState } from '../raft/core.js';
import type { Archiver } from './archiving/archiver.js';
import type { History } from './archiving/history.js';
import type { Members } from './members.js';
import type { Orderer } from './write/orderer.js';
import type { Readers } from './read/readers.js';
import type { StagingPool } from './write/staging-pool.js';
import type { SpaceUsage } from './space/space-usage.js';
import type { Store } from './store.js';
import type { CursorLag } from '../../proto/cursor-lag.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import type { CursorLags } from './read/cursor-lags.js';

/** The consumers of one log that have series: those that are furthest behind. */
const cursorSeriesMax = 20;

interface Parts {
  readonly cursorLags: CursorLags;
  readonly clock: Clock;
  readonly members: Members;
  readonly raft: { readonly state: RaftState };
  readonly store: Store;
  readonly orderer: Orderer;
  readonly pool: StagingPool;
  readonly readers: Readers;
  readonly history: History;
  readonly archiver: Archiver;
  readonly usage: SpaceUsage;
}

/** Returns what to call with the duration of each write. */
export function exportFsyncs(metrics: Metrics): (durationMs: number) => void {
  const durations = metrics.histogram({
    name: 'disk_wal_fsync_duration_seconds',
    help: 'Latency of log writes, including the sync.',
  });
  return (durationMs) => durations.observe(durationMs);
}

export function exportReplica(metrics: Metrics, parts: Parts): void {
  exportServer(metrics, parts);
  exportLog(metrics, parts);
  exportDisk(metrics, parts);
  exportArchive(metrics, parts);
  exportSpace(metrics, parts);
  exportCursors(metrics, parts);
  const { pool, readers } = parts;
  const gauge = (name: string, help: string, read: () => number) =>
    metrics.gauge({ name, help }, read);
  gauge('staged_batches', 'Staged uploads that the leader has not ordered yet.', () => {
    return pool.counters.heldBatches;
  });
  gauge('staged_bytes', 'Memory used by staged uploads.', () => pool.counters.heldBytes);
  gauge('readers', 'Open tails and pending long polls.', () => readers.count);
}

function exportServer(metrics: Metrics, { members, raft, store }: Parts): void {
  const { state } = raft;
  metrics.gauge({ name: 'server_has_leader', help: '1 if this node knows a leader.' }, () =>
    Number(members.leader !== undefined),
  );
  metrics.gauge({ name: 'server_is_leader', help: '1 if this node is the leader.' }, () =>
    Number(state.role.type === 'leader'),
  );
  metrics.total(
    { name: 'server_leader_changes_seen_total', help: 'Leader changes seen by this node.' },
    () => members.leaderChanges,
  );
  metrics.total(
    { name: 'server_proposals_committed_total', help: 'Batches committed since the start.' },
    () => store.committedBatches,
  );
  metrics.gauge(
    {
      name: 'follower_lag_bytes',
      help: 'Replication lag of each follower, reported by the leader.',
      label: 'peer',
    },
    () => {
      const { role, log } = state;
      const peers = role.type === 'leader' ? role.peers : [];
      return new Map(peers.map(({ id, matchOffset }) => [id, log.endOffset - matchOffset]));
    },
  );
}

function exportLog(metrics: Metrics, { store, history }: Parts): void {
  const offset = (name: string, help: string, read: () => number) =>
    metrics.gauge({ name: `${name}_offset_bytes`, help }, read);
  offset('first', 'First retained offset.', () => history.firstOffset);
  offset('local', 'First offset on the disk of this node.', () => store.log.firstOffset);
  offset('durable', 'Offset up to which this node has synced the log.', () => store.durableOffset);
  offset('commit', 'Commit offset known to this node.', () => store.commitOffset);
  offset('end', 'End offset on this node, including uncommitted batches.', () => store.endOffset);
  metrics.total(
    { name: 'repaired_bytes_total', help: 'Corrupt bytes repaired from other nodes.' },
    () => store.repair.counters.bytes,
  );
}

function exportArchive(metrics: Metrics, { archiver }: Parts): void {
  metrics.gauge(
    {
      name: 'archive_lag_bytes',
      help: 'Committed bytes that are not archived, reported by the leader.',
    },
    () => archiver.status?.lagBytes,
  );
  metrics.gauge(
    {
      name: 'archive_lag_seconds',
      help: 'Age of the oldest batch that is not archived, reported by the leader.',
    },
    () => {
      const lagMs = archiver.status?.lagMs;
      return lagMs === undefined ? undefined : lagMs / 1000;
    },
  );
  metrics.gauge(
    { name: 'archive_is_failing', help: '1 while the leader reports an archive problem.' },
    () => {
      const { status } = archiver;
      return status && Number(status.problem !== undefined);
    },
  );
}

function exportSpace(metrics: Metrics, { usage }: Parts): void {
  const gauge = (name: string, what: string, read: () => number | undefined) =>
    metrics.gauge({ name: `space_${name}`, help: `${what}, reported by the leader.` }, read);
  gauge(
    'live_bytes',
    'Streams, machine states and application entries',
    () => usage.status?.liveBytes,
  );
  gauge('reclaimable_bytes', 'Superseded entries on disk', () => usage.status?.reclaimableBytes);
  gauge(
    'spare_bytes',
    'Disk space left before streams refuse appends',
    () => usage.status?.spareBytes,
  );
  gauge(
    'is_held',
    '1 while anything but keepHistory prevents reclaiming',
    () => usage.status && Number(usage.unwantedHold !== undefined),
  );
}

function exportCursors(metrics: Metrics, { raft, store, cursorLags }: Parts): void {
  const gauge = (name: string, what: string, valueOf: (lag: CursorLag) => number): void =>
    metrics.gauge(
      {
        name: `cursor_${name}`,
        help: `${what}. For a log, the leader reports it.`,
        label: 'cursor',
      },
      async () => {
        if (raft.state.role.type !== 'leader') return new Map<string, number>();
        const furthestBehind = [...store.committed.cursors]
          .map(([name, offset]) => ({ name, offset }))
          .filter((cursor) => isConsumerCursor(cursor.name))
          .sort((one, other) => one.offset - other.offset)
          .slice(0, cursorSeriesMax);
        const lags = await cursorLags.measure(furthestBehind);
        return new Map(lags.map((lag) => [lag.name, valueOf(lag)]));
      },
    );
  gauge('lag_bytes', 'Size of what a consumer has not read', (lag) => lag.lagBytes);
  gauge('oldest_wait_seconds', 'Age of the first unread entry', (lag) => lag.oldestWaitMs / 1000);
}

function exportDisk(metrics: Metrics, { clock, store, orderer }: Parts): void {
  const { disk, directory } = store.files;
  const room = new DiskRoom(disk, directory, clock);
  const forecast = new DiskForecast(clock);
  const knownFreeBytes = async (): Promise<number | undefined> => {
    const freeBytes = await room.freeBytes();
    return freeBytes === Infinity ? undefined : freeBytes;
  };
  metrics.gauge(
    {
      name: 'disk_free_bytes',
      help: 'Free space on the file system of the data directory.',
      isPerNode: true,
    },
    knownFreeBytes,
  );
  metrics.gauge(
    {
      name: 'disk_until_full_seconds',
      help: 'Time until the disk is full at the rate of the last 6 hours. Absent for the first 10 minutes.',
      isPerNode: true,
    },
    async () => {
      const freeBytes = await knownFreeBytes();
      return freeBytes === undefined ? undefined : forecast.untilFull(freeBytes);
    },
  );
  metrics.gauge({ name: 'disk_is_full', help: '1 while this node cannot write.' }, () =>
    Number(orderer.stalled !== null),
  );
}

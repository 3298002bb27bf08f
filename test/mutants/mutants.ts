/** All mutants, and which plain tests are about the code that each changes. */
import { accessMutations } from './access-mutants.js';
import { clientMutations } from './client-mutants.js';
import { connectionMutations } from './connection-mutants.js';
import { consumerMutations } from './consumer-mutants.js';
import { embeddingMutations } from './embedding-mutants.js';
import { groupMutations } from './group-mutants.js';
import { healthMutations } from './health-mutants.js';
import { hostMutations } from './host-mutants.js';
import { incarnationMutations } from './incarnations-mutants.js';
import { jobMutations } from './job-mutants.js';
import { indexMutations } from './index-mutants.js';
import { keyMutations } from './key-mutants.js';
import { leaderMutations } from './leader-mutants.js';
import { linkMutations } from './links-mutants.js';
import { oneHostMutations } from './one-host-mutants.js';
import { positionMutations } from './position-mutants.js';
import { logMutations } from './log-mutants.js';
import { disasterMutations } from './disaster-mutants.js';
import { machineMutations } from './machine-mutants.js';
import { memberMutations } from './members-mutants.js';
import type { Mutation } from './mutation.js';
import { operatorMutations } from './operator-mutants.js';
import { orderMutations } from './order-mutants.js';
import { raftMutations } from './raft-mutants.js';
import { relayMutations } from './relay-mutants.js';
import { repairMutations } from './repair-mutants.js';
import { cutMutations, restoreMutations } from './restore-mutants.js';
import { scheduleMutations } from './schedule-mutants.js';
import { shortcutMutations } from './shortcut-mutants.js';
import { serverMutations } from './server-mutants.js';
import { streamMutations } from './stream-mutants.js';
import { migrationMutations } from './migration-mutants.js';
import { streamSpaceMutations } from './stream-space-mutants.js';
import { carelessMutations, copyMutations, directoryMutations } from './careless-mutants.js';
import { takeoverMutations } from './takeover-mutants.js';
import { tieringMutations } from './tiering-mutants.js';
import { archiveMutations } from './archive-mutants.js';
import { erasureMutations } from './erasure-mutants.js';
import { trimmingMutations } from './trimming-mutants.js';
import { namedLogMutations } from './named-logs-mutants.js';
import { uploadMutations } from './uploads-mutants.js';
import {
  progressMutations,
  readableMutations,
  spaceMutations,
  storeMutations,
} from './space-mutants.js';

export interface Area {
  readonly name: string;
  readonly mutations: readonly Mutation[];
  /** Whether the search of the core's states can see them. */
  readonly isCore: boolean;
  /** Folders of plain tests below `test`, or single ones, those that are nearest first. */
  readonly tests: readonly string[];
}

export const areas: readonly Area[] = [
  {
    name: 'core',
    mutations: raftMutations,
    isCore: true,
    tests: [
      'server/raft',
      'simulation/raft',
      'server/replica',
      'simulation/replica',
      'server/peers/peer-transport.slow.js',
    ],
  },
  {
    name: 'shortcuts',
    mutations: shortcutMutations,
    isCore: true,
    tests: [
      'server/raft',
      'server/replica/commit-notices.test.js',
      'machine/lazy-apply.test.js',
      'simulation/liveness/hops.slow.js',
    ],
  },
  {
    name: 'incarnations',
    mutations: incarnationMutations,
    isCore: true,
    tests: [
      'server/identity',
      'simulation/identity',
      'server/raft',
      'simulation/raft',
      'server/peers',
      'server/repair',
      'simulation/repair',
      'server/replica',
      'simulation/replica',
    ],
  },
  {
    name: 'links',
    mutations: linkMutations,
    isCore: false,
    tests: [
      'server/identity/claim.test.js',
      'server/peers/old-memberships.test.js',
      'server/node/second-cluster.slow.js',
      'server/peers/slow-links.slow.js',
    ],
  },
  {
    name: 'one-host',
    mutations: oneHostMutations,
    isCore: false,
    tests: [
      'server/identity/claim.test.js',
      'client/two-clusters.test.js',
      'server/node/recorded-peers.test.js',
      'server/peers/recorded-addresses.test.js',
      'server/archive/local-volume.test.js',
      'server/logs/disasters.test.js',
      'server/node/restored-member.slow.js',
      'server/node/wrong-peers.slow.js',
    ],
  },
  {
    name: 'members',
    mutations: memberMutations,
    isCore: true,
    tests: ['server/raft', 'simulation/raft', 'server/replica', 'simulation/replica'],
  },
  {
    name: 'server',
    mutations: serverMutations,
    isCore: false,
    tests: [
      'server/log/producers.test.js',
      'simulation/log/append-keys.slow.js',
      'server/log/log-state.test.js',
      'server/replica',
      'simulation/replica',
      'client',
      'simulation/client',
      'server/node/exactness.slow.js',
    ],
  },
  {
    name: 'log',
    mutations: logMutations,
    isCore: false,
    tests: [
      'server/log/recovery.test.js',
      'server/log',
      'simulation/log',
      'server/disk',
      'server/identity',
      'simulation/identity',
      'server/replica',
      'simulation/replica',
      'server/repair/tampering.test.js',
      'client/reader.test.js',
    ],
  },
  {
    name: 'consumers',
    mutations: consumerMutations,
    isCore: false,
    tests: [
      'client/consumer.test.js',
      'client/consumer-replicas.test.js',
      'streams/consumers.test.js',
      'streams/feed-consumers.test.js',
      'streams/consumer-findings.test.js',
      'server/replica/age-limit.test.js',
      'client/read-options.test.js',
      'client/complete-reads.test.js',
      'client/saved-offsets.test.js',
      'client/manual-trim.test.js',
      'simulation/client/consumers.slow.js',
      'simulation/client/projections.slow.js',
    ],
  },
  {
    name: 'positions',
    mutations: positionMutations,
    isCore: false,
    tests: ['client/positions.test.js', 'simulation/positions/positions.slow.js'],
  },
  {
    name: 'repair',
    mutations: repairMutations,
    isCore: false,
    tests: [
      'server/repair',
      'simulation/repair',
      'server/log',
      'simulation/log',
      'server/replica',
      'simulation/replica',
      'simulation/cluster/flips.slow.js',
    ],
  },
  {
    name: 'trimming',
    mutations: trimmingMutations,
    isCore: false,
    tests: [
      'server/raft/base.test.js',
      'server/replica/trimmer.test.js',
      'simulation/replica/trim-crash.slow.js',
      'simulation/replica/trimming.slow.js',
      'simulation/replica/retention.slow.js',
      'server/replica/disk-quota.test.js',
      'server/replica/cursors.test.js',
      'simulation/raft/random.slow.js',
      'server/log',
      'simulation/log',
    ],
  },
  {
    name: 'erasure',
    mutations: erasureMutations,
    isCore: false,
    tests: [
      'simulation/space/erasure-moves.slow.js',
      'simulation/space/erasure-streams.slow.js',
      'simulation/space/erasure.slow.js',
    ],
  },
  {
    name: 'archive',
    mutations: archiveMutations,
    isCore: false,
    tests: [
      'simulation/archive/eviction.slow.js',
      'simulation/archive/uploading.slow.js',
      'server/archive/cold-cache.test.js',
      'simulation/archive/histories.slow.js',
      'simulation/archive/policy.slow.js',
      'simulation/archive/restore-points.slow.js',
    ],
  },
  {
    name: 'operator',
    mutations: operatorMutations,
    isCore: false,
    tests: ['simulation/archive/histories.slow.js', 'simulation/operator/careless.slow.js'],
  },
  {
    name: 'restore',
    mutations: restoreMutations,
    isCore: false,
    tests: ['simulation/archive/all-logs.slow.js'],
  },
  {
    name: 'cuts',
    mutations: cutMutations,
    isCore: false,
    tests: ['simulation/disasters/cuts.slow.js'],
  },
  {
    name: 'named-logs',
    mutations: namedLogMutations,
    isCore: false,
    tests: [
      'server/logs/disasters.test.js',
      'server/logs/catalogue.test.js',
      'server/logs/moves.test.js',
      'server/logs/readiness.test.js',
      'server/logs/zone-placement.test.js',
      'server/logs/zones.test.js',
      'simulation/logs/full-targets.slow.js',
    ],
  },
  {
    name: 'uploads',
    mutations: uploadMutations,
    isCore: false,
    tests: [
      'server/replica',
      'simulation/replica',
      'client',
      'simulation/client',
      'server/node/bad-input.slow.js',
    ],
  },
  {
    name: 'client',
    mutations: clientMutations,
    isCore: false,
    tests: ['client', 'simulation/client', 'server/replica', 'simulation/replica'],
  },
  {
    name: 'machine',
    mutations: machineMutations,
    isCore: false,
    tests: ['machine', 'simulation/machine', 'simulation/replica/retention.slow.js'],
  },
  {
    name: 'disasters',
    mutations: disasterMutations,
    isCore: false,
    tests: [
      'simulation/machine/provenance.slow.js',
      'server/logs/lost-replicas.test.js',
      'simulation/replica/previous-log.slow.js',
      'simulation/disasters/disasters.slow.js',
    ],
  },
  {
    name: 'tiering',
    mutations: tieringMutations,
    isCore: false,
    tests: ['streams/tiering.test.js'],
  },
  {
    name: 'streams',
    mutations: streamMutations,
    isCore: false,
    tests: [
      'streams/aggregates.test.js',
      'streams/append-all.test.js',
      'streams/feed-gaps.test.js',
      'streams/feed-index.test.js',
      'streams/shards.test.js',
      'streams/reducers.test.js',
      'streams/sessions.test.js',
      'simulation/streams/last-appends.slow.js',
      'simulation/streams/feeds.slow.js',
    ],
  },
  {
    name: 'takeover',
    mutations: takeoverMutations,
    isCore: false,
    tests: [
      'streams/sessions.test.js',
      'embed/directory/takeover.test.js',
      'simulation/directory/simulation.slow.js',
    ],
  },
  { name: 'copies', mutations: copyMutations, isCore: false, tests: ['proto/copies.test.js'] },
  {
    name: 'careless',
    mutations: carelessMutations,
    isCore: false,
    tests: ['system/careless/careless-host.slow.js'],
  },
  {
    name: 'directory',
    mutations: directoryMutations,
    isCore: false,
    tests: ['embed/directory/replaced.slow.js', 'embed/directory/omitted-options.slow.js'],
  },
  {
    name: 'stream-space',
    mutations: streamSpaceMutations,
    isCore: false,
    tests: [
      'simulation/streams/reclaiming.slow.js',
      'streams/limits.test.js',
      'simulation/streams/sweeper.slow.js',
    ],
  },
  {
    name: 'space',
    mutations: spaceMutations,
    isCore: false,
    tests: [
      'simulation/space/admission.slow.js',
      'simulation/space/every-write.slow.js',
      'simulation/space/closed-machines.slow.js',
      'simulation/space/reclaiming.slow.js',
      'simulation/space/full-disk.slow.js',
      'simulation/space/erasure.slow.js',
      'machine/store-rewrite.test.js',
    ],
  },
  {
    name: 'migration',
    mutations: migrationMutations,
    isCore: false,
    tests: ['simulation/migration/steps.slow.js', 'simulation/logs/reserved-log.slow.js'],
  },
  {
    name: 'progress',
    mutations: progressMutations,
    isCore: false,
    tests: ['simulation/space/short-runs.slow.js', 'simulation/space/hold-warnings.slow.js'],
  },
  {
    name: 'readable',
    mutations: readableMutations,
    isCore: false,
    tests: [
      'server/raft/full-disk.test.js',
      'simulation/space/readable.slow.js',
      'records/key-full-disk.test.js',
      'machine/level-reader.test.js',
    ],
  },
  {
    name: 'stores',
    mutations: storeMutations,
    isCore: false,
    tests: [
      'machine/shadowed-records.slow.js',
      'machine/damage.slow.js',
      'machine/store-files.slow.js',
      'machine/store-bounds.slow.js',
    ],
  },
  {
    name: 'index',
    mutations: indexMutations,
    isCore: false,
    tests: [
      'simulation/machine/sorted-keys.slow.js',
      'machine/saved-index.test.js',
      'machine/index-reopening.slow.js',
    ],
  },
  {
    name: 'groups',
    mutations: groupMutations,
    isCore: false,
    tests: [
      'streams/groups.test.js',
      'streams/leases.test.js',
      'streams/batches.test.js',
      'simulation/streams/lease-time.slow.js',
      'streams/missed-data.test.js',
      'simulation/streams/deployments.slow.js',
      'simulation/streams/groups-simulation.slow.js',
    ],
  },
  {
    name: 'schedules',
    mutations: scheduleMutations,
    isCore: false,
    tests: [
      'streams/ticker.test.js',
      'simulation/streams/calendar.slow.js',
      'simulation/streams/schedule-deployments.slow.js',
    ],
  },
  {
    name: 'host',
    mutations: hostMutations,
    isCore: false,
    tests: ['host/supervisor.test.js', 'host/outages.test.js'],
  },
  {
    name: 'connections',
    mutations: connectionMutations,
    isCore: false,
    tests: ['simulation/client/reconnect.slow.js', 'client/connection.test.js'],
  },
  {
    name: 'health',
    mutations: healthMutations,
    isCore: false,
    tests: [
      'host/isolated-node.test.js',
      'simulation/liveness/health.slow.js',
      'simulation/liveness/links.slow.js',
      'simulation/liveness/simulation.slow.js',
      'simulation/liveness/leaders.slow.js',
    ],
  },
  {
    name: 'leaders',
    mutations: leaderMutations,
    isCore: false,
    tests: ['simulation/liveness/safe-to-stop.slow.js', 'simulation/liveness/slow-leader.slow.js'],
  },
  {
    name: 'order',
    mutations: orderMutations,
    isCore: false,
    tests: [
      'simulation/order/appends.slow.js',
      'simulation/order/deadlines.slow.js',
      'simulation/order/simulation.slow.js',
    ],
  },
  {
    name: 'jobs',
    mutations: jobMutations,
    isCore: false,
    tests: [
      'simulation/records/state.slow.js',
      'simulation/records/faults.slow.js',
      'records/waits.test.js',
      'simulation/records/vectors.slow.js',
      'simulation/records/lease-time.slow.js',
      'records/versions.test.js',
      'records/short-space.test.js',
    ],
  },
  {
    name: 'keys',
    mutations: keyMutations,
    isCore: false,
    tests: [
      'embed/clock-lead.test.js',
      'embed/directory/repeated-reads.test.js',
      'embed/thread-death.test.js',
      'records/key-restore.test.js',
      'records/key-clocks.test.js',
      'records/key-updates.test.js',
      'records/key-watch.test.js',
      'simulation/records/watch-faults.slow.js',
      'simulation/records/key-expiry.slow.js',
    ],
  },
  {
    name: 'embedding',
    mutations: embeddingMutations,
    isCore: false,
    tests: [
      'streams/conditions.test.js',
      'streams/stored-as-given.slow.js',
      'streams/reducer-schedules.test.js',
      'server/disk/volume-lock.slow.js',
    ],
  },
  { name: 'relay', mutations: relayMutations, isCore: false, tests: ['server/api/relay'] },
  {
    name: 'access',
    mutations: accessMutations,
    isCore: false,
    tests: [
      'server/access',
      'server/peers/certificates.test.js',
      'streams/authorize.test.js',
      'streams/foreign-sites.test.js',
    ],
  },
];

export const mutations: readonly Mutation[] = areas.flatMap((area) => area.mutations);

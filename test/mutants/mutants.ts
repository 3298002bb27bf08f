/** All mutants, and which plain tests are about the code that each changes. */
import { accessMutations } from './access-mutants.js';
import { clientMutations } from './client-mutants.js';
import { embeddingMutations } from './embedding-mutants.js';
import { groupMutations } from './group-mutants.js';
import { hostMutations } from './host-mutants.js';
import { incarnationMutations } from './incarnations-mutants.js';
import { jobMutations } from './job-mutants.js';
import { indexMutations } from './index-mutants.js';
import { keyMutations } from './key-mutants.js';
import { linkMutations } from './links-mutants.js';
import { logMutations } from './log-mutants.js';
import { disasterMutations } from './disaster-mutants.js';
import { machineMutations } from './machine-mutants.js';
import { memberMutations } from './members-mutants.js';
import type { Mutation } from './mutation.js';
import { operatorMutations } from './operator-mutants.js';
import { orderMutations } from './order-mutants.js';
import { raftMutations } from './raft-mutants.js';
import { repairMutations } from './repair-mutants.js';
import { restoreMutations } from './restore-mutants.js';
import { scheduleMutations } from './schedule-mutants.js';
import { serverMutations } from './server-mutants.js';
import { streamMutations } from './stream-mutants.js';
import { streamSpaceMutations } from './stream-space-mutants.js';
import { carelessMutations, copyMutations, directoryMutations } from './careless-mutants.js';
import { takeoverMutations } from './takeover-mutants.js';
import { tieringMutations } from './tiering-mutants.js';
import { archiveMutations } from './archive-mutants.js';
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
    tests: ['raft', 'replica', 'peers/peer-transport.test.js'],
  },
  {
    name: 'incarnations',
    mutations: incarnationMutations,
    isCore: true,
    tests: ['identity', 'raft', 'peers', 'repair', 'replica'],
  },
  {
    name: 'links',
    mutations: linkMutations,
    isCore: false,
    tests: [
      'identity/claim.test.js',
      'peers/old-memberships.test.js',
      'node/second-cluster.slow.js',
      'peers/slow-links.slow.js',
    ],
  },
  { name: 'members', mutations: memberMutations, isCore: true, tests: ['raft', 'replica'] },
  {
    name: 'server',
    mutations: serverMutations,
    isCore: false,
    tests: [
      'log/producers.test.js',
      'log/append-keys.test.js',
      'log/log-state.test.js',
      'replica',
      'client',
      'node/exactness.slow.js',
    ],
  },
  {
    name: 'log',
    mutations: logMutations,
    isCore: false,
    tests: [
      'log/recovery.test.js',
      'log',
      'disk',
      'identity',
      'replica',
      'repair/tampering.test.js',
      'client/reader.test.js',
    ],
  },
  {
    name: 'repair',
    mutations: repairMutations,
    isCore: false,
    tests: ['repair', 'log', 'replica', 'sim/flips.slow.js'],
  },
  {
    name: 'trimming',
    mutations: trimmingMutations,
    isCore: false,
    tests: [
      'raft/base.test.js',
      'replica/trimmer.test.js',
      'replica/trim-crash.slow.js',
      'replica/trimming.slow.js',
      'replica/retention.test.js',
      'replica/disk-quota.test.js',
      'replica/cursors.test.js',
      'raft/random.slow.js',
      'log',
    ],
  },
  {
    name: 'archive',
    mutations: archiveMutations,
    isCore: false,
    tests: [
      'archive/eviction.test.js',
      'archive/uploading.test.js',
      'archive/cold-cache.test.js',
      'archive/histories.test.js',
      'archive/policy.slow.js',
      'archive/restore-points.slow.js',
    ],
  },
  {
    name: 'operator',
    mutations: operatorMutations,
    isCore: false,
    tests: ['archive/histories.test.js', 'operator/careless.slow.js'],
  },
  {
    name: 'restore',
    mutations: restoreMutations,
    isCore: false,
    tests: ['archive/all-logs.test.js'],
  },
  {
    name: 'named-logs',
    mutations: namedLogMutations,
    isCore: false,
    tests: [
      'logs/disasters.test.js',
      'logs/catalogue.test.js',
      'logs/moves.test.js',
      'logs/readiness.test.js',
      'logs/zone-placement.test.js',
      'logs/zones.test.js',
      'logs/full-targets.test.js',
    ],
  },
  {
    name: 'uploads',
    mutations: uploadMutations,
    isCore: false,
    tests: ['replica', 'client', 'node/bad-input.slow.js'],
  },
  { name: 'client', mutations: clientMutations, isCore: false, tests: ['client', 'replica'] },
  {
    name: 'machine',
    mutations: machineMutations,
    isCore: false,
    tests: ['machine', 'replica/retention.test.js'],
  },
  {
    name: 'disasters',
    mutations: disasterMutations,
    isCore: false,
    tests: [
      'machine/provenance.test.js',
      'logs/lost-replicas.test.js',
      'replica/previous-log.slow.js',
      'disasters/disasters.slow.js',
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
      'streams/shards.test.js',
      'streams/reducers.test.js',
      'streams/sessions.test.js',
      'streams/last-appends.test.js',
    ],
  },
  {
    name: 'takeover',
    mutations: takeoverMutations,
    isCore: false,
    tests: [
      'streams/sessions.test.js',
      'directory/takeover.test.js',
      'directory/simulation.test.js',
    ],
  },
  { name: 'copies', mutations: copyMutations, isCore: false, tests: ['proto/copies.test.js'] },
  {
    name: 'careless',
    mutations: carelessMutations,
    isCore: false,
    tests: ['careless/careless-host.slow.js'],
  },
  {
    name: 'directory',
    mutations: directoryMutations,
    isCore: false,
    tests: ['directory/replaced.slow.js', 'directory/omitted-options.slow.js'],
  },
  {
    name: 'stream-space',
    mutations: streamSpaceMutations,
    isCore: false,
    tests: ['streams/reclaiming.test.js', 'streams/limits.test.js', 'streams/sweeper.test.js'],
  },
  {
    name: 'space',
    mutations: spaceMutations,
    isCore: false,
    tests: [
      'space/admission.test.js',
      'space/every-write.test.js',
      'space/closed-machines.slow.js',
      'space/reclaiming.slow.js',
      'space/full-disk.slow.js',
    ],
  },
  {
    name: 'progress',
    mutations: progressMutations,
    isCore: false,
    tests: ['space/short-runs.slow.js', 'space/hold-warnings.slow.js'],
  },
  {
    name: 'readable',
    mutations: readableMutations,
    isCore: false,
    tests: [
      'raft/full-disk.test.js',
      'space/readable.test.js',
      'jobs/key-full-disk.test.js',
      'space/level-reader.test.js',
    ],
  },
  {
    name: 'stores',
    mutations: storeMutations,
    isCore: false,
    tests: ['space/damage.test.js', 'space/store-files.test.js'],
  },
  {
    name: 'index',
    mutations: indexMutations,
    isCore: false,
    tests: [
      'machine/sorted-keys.test.js',
      'machine/saved-index.test.js',
      'machine/index-reopening.test.js',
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
      'streams/lease-time.test.js',
      'streams/missed-data.test.js',
      'streams/deployments.test.js',
      'streams/groups-simulation.slow.js',
    ],
  },
  {
    name: 'schedules',
    mutations: scheduleMutations,
    isCore: false,
    tests: [
      'streams/ticker.test.js',
      'streams/calendar.test.js',
      'streams/schedule-deployments.test.js',
    ],
  },
  {
    name: 'host',
    mutations: hostMutations,
    isCore: false,
    tests: ['host/supervisor.test.js', 'host/outages.test.js', 'host/isolated-node.test.js'],
  },
  {
    name: 'order',
    mutations: orderMutations,
    isCore: false,
    tests: ['order/appends.test.js', 'order/deadlines.test.js', 'order/simulation.slow.js'],
  },
  {
    name: 'jobs',
    mutations: jobMutations,
    isCore: false,
    tests: [
      'jobs/state.test.js',
      'jobs/faults.test.js',
      'jobs/waits.test.js',
      'jobs/vectors.test.js',
      'jobs/lease-time.test.js',
      'jobs/versions.test.js',
      'jobs/short-space.test.js',
    ],
  },
  {
    name: 'keys',
    mutations: keyMutations,
    isCore: false,
    tests: [
      'embed/clock-lead.test.js',
      'jobs/key-restore.test.js',
      'jobs/key-clocks.test.js',
      'jobs/key-updates.test.js',
      'jobs/key-watch.test.js',
      'jobs/watch-faults.test.js',
      'jobs/key-expiry.slow.js',
    ],
  },
  {
    name: 'embedding',
    mutations: embeddingMutations,
    isCore: false,
    tests: [
      'streams/stored-as-given.test.js',
      'streams/reducer-schedules.test.js',
      'disk/volume-lock.test.js',
    ],
  },
  {
    name: 'access',
    mutations: accessMutations,
    isCore: false,
    tests: ['access', 'peers/certificates.test.js'],
  },
];

export const mutations: readonly Mutation[] = areas.flatMap((area) => area.mutations);

/** Faults in creating, moving and deleting named logs. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const kept = 'a replica is removed only when it is not needed';
const fits = 'a move fits its target';
const once = 'a log starts only once';
const zoned = 'a log outlasts a zone';

export const namedLogMutations: readonly Mutation[] = [
  breaks(kept, 'move-unconfirmed', 'completes a move that the log has not confirmed', [
    'leading.confirmedRevision !== record.revision',
    "record.state === 'creating' && leading.confirmedRevision !== record.revision",
    'decideProgress',
  ]),
  breaks(kept, 'restored-catalogue-trusted', 'takes a restored placement for current', [
    "record.state === 'ready' && record.epoch === epoch",
    "record.state === 'ready'",
    'isSettled',
  ]),
  breaks(kept, 'deleted-at-once', 'removes the files of a deleted log immediately', [
    'nowMs() - record.changedMs >= deletionDelayMs',
    'true',
    'HostedReplica',
  ]),
  breaks(kept, 'replaced-removed', 'removes the entries that a recovered log gave up', [
    'this.running?.replica.control.store.endOffset === 0',
    "record.state === 'replaced'",
    'HostedReplica',
  ]),
  breaks(kept, 'undrained-removed', 'removes a node that holds replicas', [
    'this.#checkDrained(change) ?? this.#checkSpace(change) ??',
    'this.#checkSpace(change) ??',
    'MemberRequests',
  ]),
  breaks(kept, 'ready-without-catalogue', 'lets the next disk be replaced too early', [
    'new Set([...held, ...reports.keys])',
    'held',
    'LogHost',
  ]),
  breaks(once, 'lost-log-restarts', 'bootstraps a log again from a restored catalogue', [
    'record.holders[0] === node && record.epoch === epoch',
    'record.holders[0] === node',
    'isBootstrapper',
  ]),
  breaks(once, 'restored-creation-abandoned', 'abandons a creation that may have completed', [
    "existing.state === 'creating' && existing.epoch === epoch",
    "existing.state === 'creating'",
    'create',
  ]),
  breaks(once, 'id-before-ready', 'lets clients write to a log that can still be abandoned', [
    "state !== 'creating' && identity !== null",
    'identity !== null',
    'ClusterReports',
  ]),
  breaks(fits, 'move-without-space', 'accepts a move to a node that cannot store the log', [
    'context.reports.shortage(context.catalogue, id, key)',
    'undefined',
    'move',
  ]),
  breaks(fits, 'move-on-old-sizes', 'decides a move with the size before the last burst', [
    'nodes.some(isTight)',
    'false',
    'Controller',
  ]),
  breaks(fits, 'moves-share-space', 'promises the same space to two moves', [
    'fittingBytes(usable, this.#segmentBytesMax) - incomingBytes',
    'fittingBytes(usable, this.#segmentBytesMax)',
    'ClusterReports',
  ]),
  breaks(fits, 'copy-without-space', 'fills a disk that other logs use', [
    'reports().shortage(catalogue.local, change.id, this.#key)',
    'undefined',
    'Mover',
  ]),
  breaks(fits, 'voter-without-space', 'makes a node with a full disk a voter', [
    'capacity.quota.checkVoters(change.voters)',
    'undefined',
    'Mover',
  ]),
  breaks(zoned, 'created-in-one-zone', 'places a new log by load alone', [
    'new Zones(this.#nodes)',
    'new Zones([])',
    'Placement',
  ]),
  breaks(zoned, 'rebalance-by-load', 'evens the load at the cost of the spread', [
    'spread > 0 || (spread === 0 && gain >= 2)',
    'gain >= 2',
    'improve',
  ]),
  breaks(zoned, 'dead-zone-forgotten', 'forgets the zone of a dead node at a restart', [
    'this.#relayed.set(node, zone)',
    'void zone',
    'KnownZones',
  ]),
];

/** Faults that let a mistake on one host harm the others. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const alone = 'one host harms no other';

export const oneHostMutations: readonly Mutation[] = [
  breaks(alone, 'restored-member-serves', 'serves a restored directory beside its cluster', [
    "origin === 'restored' ? 'lineage' : undefined",
    'undefined',
    'claimKind',
  ]),
  breaks(alone, 'old-sole-voter-serves', 'serves a copy from before the cluster grew', [
    '(answer.membershipOffset ?? 0) > log.membershipOffset',
    'false',
    'claimKind',
  ]),
  breaks(alone, 'silence-confirms', 'serves a restored directory while its peers are silent', [
    '!isConfirmed(settings, own)',
    'false',
    'mayBeRunning',
  ]),
  breaks(alone, 'any-lineage-confirms', 'accepts the confirmation of an earlier restore', [
    'log !== undefined && confirmLineage === log.lineage',
    'confirmLineage !== undefined',
    'isConfirmed',
  ]),
  breaks(alone, 'callers-not-awaited', 'serves at once if it lists no running node', [
    'round.hasAnswer ? undefined : askCallers?.()',
    'undefined',
    'findClaim',
  ]),
  breaks(alone, 'leftover-stops-successor', 'stops a recovered node for a node without a leader', [
    'answer.hasLeader && !isConfirmed(this.#settings, own)',
    '!isConfirmed(this.#settings, own)',
    'ClaimWatch',
  ]),
  breaks(alone, 'client-follows-restored', 'leaves a lineage whose leader answers', [
    'if (this.#isServedBy(this.#statusesBeside(address)))',
    'if (false)',
    'ClusterIdentity',
  ]),
  breaks(alone, 'client-stays-forever', 'waits for a lineage that no longer answers', [
    'if (this.#isServedBy(this.#statusesBeside(address)))',
    'if (true)',
    'ClusterIdentity',
  ]),
  breaks(alone, 'foreign-copy-served', 'serves a replica that another catalogue has registered', [
    'findByName(current, saved.name) !== undefined',
    'false',
    'HostedReplica',
  ]),
  breaks(alone, 'provisional-identity-binds', 'keeps a cluster that has not accepted the node', [
    '!(await isProvisional(disk, settings.directory, found))',
    'true',
    'isBinding',
  ]),
  breaks(alone, 'recorded-address-unused', 'dials only the listed address of a peer', [
    'otherAddresses?.get(this.#peer) ?? this.address',
    'this.address',
    'PeerDialler',
  ]),
  breaks(alone, 'provisional-peers-dialled', 'dials the peers of a cluster that it has left', [
    '!(await isProvisional(disk, directory, identity))',
    'true',
    'RecordedPeers',
  ]),
  breaks(alone, 'copy-dials-original', 'dials the recorded peers from another host', [
    'if (!hasStayed)',
    'if (false)',
    'chooseAddresses',
  ]),
  breaks(alone, 'local-archive-evicts', 'evicts what only the leader finds in the archive', [
    'quorumValue(driver.membership, (id) => this.#offsetOf(id))',
    'Infinity',
    'SharedDirectory',
  ]),
];

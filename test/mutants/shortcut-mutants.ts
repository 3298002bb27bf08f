/** Faults in the shortcuts that save a follower a round trip, and in their guards. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const confirmed = 'questions go round';
const hops = 'no round trip is wasted';
const synced = 'only what is synced counts';
const revealed = 'reads include what was revealed';
const avoids = 'calls avoid an impaired node';

export const shortcutMutations: readonly Mutation[] = [
  breaks(avoids, 'offer-beside-hung-disk', 'offers although the third voter cannot sync', [
    'if (leader.peers.some(lags))',
    'if (false)',
    'mayOffer',
  ]),
  breaks(hops, 'barrier-waits-for-delay', 'lets a barrier wait for a lazy replica', [
    'this.#lazyApply.noteUse(); return ends.ask();',
    'return ends.ask();',
    'Machine',
  ]),
  breaks(hops, 'reader-waits-for-delay', 'lets a new reader wait for a lazy replica', [
    'this.onSubscribe?.();',
    ';',
    'Topics',
  ]),
  breaks(hops, 'needed-replica-delayed', 'delays a replica that has readers', [
    'bytes > delayedPageBytesMax || this.#isNeeded()',
    'bytes > delayedPageBytesMax',
    'LazyApply',
  ]),
  breaks(hops, 'shard-leader-unknown', "sends a shard's writes to any replica", [
    'route.node = this.#leaderAmong(nodes, log) ?? route.node;',
    'route.node = this.#leaderAmong(nodes, undefined);',
    'Router',
  ]),
  breaks(hops, 'readers-on-leader', 'sends all readers to the leader', [
    'return isReadOfData(this.#name);',
    'return false;',
    'StreamCall',
  ]),
  breaks(hops, 'request-confirms-nothing', "begins a round for every follower's read", [
    'if (isConfirmedByRequest(core, from))',
    'if (false)',
    'onCurrentReadIndexRequest',
  ]),
  breaks(confirmed, 'old-request-confirms', 'counts a request of an earlier term', [
    'onReadIndexRequest(core, from, message.id)',
    'onCurrentReadIndexRequest(core, from, message.id)',
    'onStaleMessage',
  ]),
  breaks(confirmed, 'request-before-commit', 'answers a follower before its no-op is committed', [
    'log.commitOffset > role.startOffset',
    'true',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'unadmitted-request-confirms', 'counts the request of a replaced node', [
    'isActive(core, from) &&',
    '',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'any-pair-confirms', 'counts a learner, or two of five voters, as a quorum', [
    'isPairQuorum(membershipOf(log), core.options.id, from)',
    'true',
    'isConfirmedByRequest',
  ]),
  breaks(confirmed, 'read-ids-restart', 'reuses the request ids of its former process', [
    'process % firstIdMax',
    '0',
    'PendingReads',
  ]),
  breaks(hops, 'barrier-asks-leader', 'never asks its own node for the end', [
    'isUsable ? view.findService(node)',
    'false ? view.findService(node)',
    'EndRequests',
  ]),
  breaks(avoids, 'barrier-awaits-own-node', 'waits for a silent own node', [
    'if (this.#timed === undefined)',
    'if (false)',
    'EndRequests',
  ]),
  breaks(avoids, 'barrier-repeats-own-node', 'asks a silent own node again for every read', [
    '&& this.#pending === undefined',
    '',
    'EndRequests',
  ]),
  breaks(hops, 'no-offers', 'sends only commit notices', [
    'return isSettled &&',
    'return false &&',
    'mayOffer',
  ]),
  breaks(hops, 'offer-awaits-heartbeat', 'does not commit an offer at its own sync', [
    'role.leader); commitOffered(core, role);',
    'role.leader);',
    'acknowledgeSynced',
  ]),
  breaks(hops, 'held-offer-dropped', 'drops an offer for an append that does not commit it', [
    '>= announcedBy(notice)',
    '>= notice.commitOffset',
    'replaces',
  ]),
  breaks(
    hops,
    'command-awaits-acknowledgement',
    'holds a command until the last one is acknowledged',
    ['if (urgency !== undefined) this.#isExpedited = true;', '', 'submit'],
  ),
  breaks(hops, 'read-awaits-disks', 'holds reads until a follower has synced the offer', [
    'durableOffset !== undefined &&',
    'false &&',
    'onHeartbeatReply',
  ]),
  breaks(synced, 'offer-unsynced', 'offers batches before its own sync', [
    'sendHeartbeat(core, leader, peer, durableOffset)',
    'sendHeartbeat(core, leader, peer, core.state.log.endOffset)',
    'announceCommit',
  ]),
  breaks(synced, 'offer-taken-unsynced', 'commits an offer before its own sync', [
    'log.durableOffset, matchedOffset)',
    'matchedOffset)',
    'commitOffered',
  ]),
  breaks(
    'followers commit what matched',
    'offer-taken-unmatched',
    'applies an offer to the batches of another leader',
    ['log.durableOffset, matchedOffset)', 'log.durableOffset)', 'commitOffered'],
  ),
  breaks(
    'commit counts the own term',
    'offer-before-no-op',
    'offers the batches of earlier terms',
    ['log.commitOffset > leader.startOffset', 'true', 'mayOffer'],
  ),
  breaks(
    'commit counts the own term',
    'offer-outlives-term',
    'keeps the offer of a former leader',
    [
      'state.role = role;',
      "state.role = role; if (role.type === 'follower') role.offeredOffset = before.offeredOffset ?? 0;",
      'enterRole',
    ],
  ),
  breaks('commit is a majority', 'offer-without-quorum', 'offers among five voters', [
    'isPairQuorum(membership, core.options.id, peer.id)',
    'true',
    'mayOffer',
  ]),
  breaks('voters change in two steps', 'membership-offered', 'offers a membership', [
    'membership.end <= log.commitOffset',
    'true',
    'mayOffer',
  ]),
  breaks(revealed, 'offer-to-leaving-voter', 'offers to a voter that it is about to forget', [
    'membership.previousVoters.length === 0',
    'true',
    'mayOffer',
  ]),
  breaks(
    'incarnations end',
    'offer-of-lost-disk',
    'counts the sync of a leader that has lost its disk',
    ['role.offeredOffset = 0;', ';', 'reviewPeer'],
  ),
  breaks(revealed, 'round-ignores-offers', 'ends a round below what was offered', [
    'peer.revealedOffset > commitOffset',
    'false',
    'isConfirmed',
  ]),
  breaks(revealed, 'request-ignores-offers', 'answers a follower below what was offered', [
    'peer.offeredOffset <= log.commitOffset',
    'true',
    'isConfirmedByRequest',
  ]),
  breaks(revealed, 'old-reply-bounds-offer', 'trusts a durable offset from before the read', [
    'round === role.reads.round',
    'true',
    'onHeartbeatReply',
  ]),
  breaks(revealed, 'commit-bounds-offer', 'reports its commit offset, which a restart lowers', [
    'durableOffset: log.durableOffset',
    'durableOffset: log.commitOffset',
    'onHeartbeat',
  ]),
  breaks(revealed, 'offers-forgotten', 'forgets its offers to a replaced node', [
    'sinceTick), kept)',
    'sinceTick), { loadingOffset })',
    'resetProgress',
  ]),
];

/** Faults in how a node that has lost what it promised comes back. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

const witnessed = 'a leader lacks nothing';

export const incarnationMutations: readonly Mutation[] = [
  breaks(witnessed, 'vote-despite-witness', 'votes for a log that lacks committed batches', [
    'findWitness(state, request) === undefined',
    'true',
    'isEligible',
  ]),
  breaks(witnessed, 'campaign-despite-witness', 'campaigns without committed batches', [
    'findWitness(core.state, durableEnd(log)) !== undefined',
    'false',
    'mayCampaign',
  ]),
  breaks(witnessed, 'witness-forgotten', 'forgets a commit when its witness restarts', [
    'hasLostThem ||',
    'true ||',
    'recordCommitted',
  ]),
  breaks(
    'incarnations are admitted',
    'predecessor-campaigns',
    'campaigns by the membership of an earlier incarnation',
    ['isAble && isNamedByLog(core)', 'isAble', 'mayCampaign'],
  ),
  breaks(
    'incarnations are admitted',
    'admitted-uncommitted',
    'tells a node that it is admitted before its admission is committed',
    ['end <= log.commitOffset', 'true', 'sendAdmitted'],
  ),
  breaks(
    'incarnations are admitted',
    'newcomer-admits-itself',
    'counts an incarnation for the commit of its own admission',
    [
      'return settled !== undefined && isCurrent(settled, peer, incarnation)',
      'return true',
      'isAdmittedPeer',
    ],
  ),
  breaks(
    'incarnations are admitted',
    'any-incarnation-counts',
    'counts another incarnation than the one that was admitted last',
    ['!isCurrent(membership, peer, incarnation)', 'false', 'isAdmittedPeer'],
  ),
  breaks(
    'incarnations end',
    'conflict-forgotten',
    'truncates committed entries when it restarts after a conflict',
    [
      'void this.#consensus.store.saveCheckpoint().then(() => this.#reportFailure(reason));',
      'this.#reportFailure(reason);',
      'Replica',
    ],
  ),
  breaks('incarnations are admitted', 'unadmitted-votes', 'votes before it is admitted', [
    'if (!isAdmitted(state))',
    "if (!isAdmitted(state) && message.type !== 'voteRequest')",
    'onMessage',
  ]),
  breaks(
    'incarnations are admitted',
    'unadmitted-acknowledges',
    'acknowledges before it is admitted',
    [
      'if (!isAdmitted(state))',
      "if (!isAdmitted(state) && !['append', 'heartbeat'].includes(message.type))",
      'onMessage',
    ],
  ),
  breaks('incarnations are admitted', 'unadmitted-campaigns', 'campaigns before it is admitted', [
    'isAdmitted(core.state) && ',
    '',
    'mayCampaign',
  ]),
  breaks(
    'incarnations are admitted',
    'admitted-leaves-vote',
    'may vote in the term of the leader that admitted it',
    [
      '{ term, vote: from, admitted: state.incarnation }',
      '{ term, vote: null, admitted: state.incarnation }',
    ],
  ),
  breaks(
    'incarnations are admitted',
    'admitted-without-log',
    'takes itself for admitted when its directory is empty',
    [
      'await HardState.create(disk, directory, noPromises)',
      'await HardState.create(disk, directory, { ...noPromises, admitted: identity.incarnation })',
      'replace',
    ],
  ),
  breaks(
    'nobody is replaced who is there',
    'admitted-at-once',
    'admits whoever says that it is another incarnation',
    ['metTick === null || tick - metTick < core.options.electionTicks', 'metTick === null'],
  ),
  breaks(
    'nobody is replaced who is there',
    'admitted-without-address',
    'admits who greets in the name of a node and does not listen at its address',
    ['metTick === null || tick - metTick', 'tick - metTick'],
  ),
  breaks(
    'nobody is replaced who is there',
    'admitted-by-nobody',
    'admits a node before a majority has answered the new leader',
    ['return log.commitOffset > leader.startOffset', 'return true', 'mayReplace'],
  ),
  breaks(
    'nobody is replaced who is there',
    'newcomer-connected',
    'lets another process take the connection of a node that still answers',
    ['websocket === undefined || this.#process === null || this.#process === process', 'true'],
  ),
  breaks(
    'nobody is replaced who is there',
    'the-dead-believed',
    'rejects a restarted node for the connection of the process that is gone',
    ["websocket.on('pong', onPong).on('close', onClose).ping(question);", 'end(this.address);'],
  ),
  breaks('incarnations end', 'match-of-the-dead', 'keeps what it knew of the incarnation before', [
    'forgetProgress(peer, log.endOffset, tick - core.options.electionTicks);',
    '',
  ]),
  breaks(
    'incarnations end',
    'superseded-let-in',
    'has an incarnation admitted again whose successor is in the log',
    ['wasMember(log.memberships, peer, incarnation)', 'false', 'admitOrSupersede'],
  ),
  breaks(
    'incarnations end',
    'older-copy-unnoticed',
    'does not notice that a directory is older than what it promised',
    ['link.superseded ||=', 'void', 'detectLostState'],
  ),
  breaks(
    'incarnations end',
    'older-copy-in-disguise',
    'takes the term that a node has been told of meanwhile for one that it remembers',
    ['startTerm < link.term', 'peerState.term < link.term', 'detectLostState'],
  ),
  breaks(
    'incarnations end',
    'superseded-unheard',
    'goes on as the incarnation that the others call over',
    ['if (incarnation !== state.incarnation || state.rejoining)', 'if (true)'],
  ),
  breaks('incarnations end', 'words-of-the-dead', 'hears messages of an incarnation that is over', [
    'link?.incarnation !== incarnation',
    'link === undefined',
    'onMessage',
  ]),
  breaks(
    'incarnations end',
    'effects-to-newcomers',
    'sends what was meant for one incarnation of a peer to the next',
    ['!this.#isRelinked(effect.to)', 'true', '#carryOutOne'],
  ),
  breaks(
    'a sync speaks of one log',
    'membership-after-cut',
    'keeps a membership that it has cut off',
    ['log.memberships.length = log.memberships.findLastIndex(({ end }) => end <= offset) + 1;', ''],
  ),
  breaks(
    'incarnations are durable first',
    'promises-forgotten-first',
    'replaces its promises before its incarnation',
    [
      `await saveIdentity(disk, directory, identity);
    return { identity, hardState: await HardState.create(disk, directory, noPromises) };`,
      `const replaced = await HardState.create(disk, directory, noPromises);
    await saveIdentity(disk, directory, identity);
    return { identity, hardState: replaced };`,
    ],
  ),
  breaks(
    'incarnations are durable first',
    'renewed-under-old-number',
    'forgets its promises and stays who it was',
    [
      'const incarnation = drawIncarnation(this.#random);',
      'const { incarnation } = this.#identity;',
      'renew',
    ],
  ),
  breaks(
    'a cluster begins once',
    'wiped-is-the-first',
    'takes an empty directory for the first incarnation, with all rights',
    ["isFounder ? 'founder' : 'replaced'", "'founder'"],
  ),
  breaks('a cluster begins once', 'founded-in-silence', 'founds a cluster without all answers', [
    "if (silent.length > 0) return { type: 'wait', for: silent.map(([other]) => other) };",
    '',
  ]),
  breaks(
    'a cluster begins once',
    'founded-alone',
    'begins before the others have announced the same disks',
    ["if (late.length > 0) return { type: 'wait', for: late.map(({ other }) => other) };", ''],
  ),
  breaks(
    'a cluster begins once',
    'disk-id-kept',
    'keeps the number of its disk, which proves that it has promised nothing',
    ['await disk.remove(path); await disk.syncDirectory(directory);', '', 'forgetDiskId'],
  ),
  changesNothing('one-number-fewer', 'never draws one of the numbers', [
    'Math.max(firstIncarnation + 1,',
    'Math.max(firstIncarnation + 2,',
    'drawIncarnation',
  ]),
  breaks(
    'incarnations end',
    'acknowledgement-forgotten',
    'accepts a copy that lacks acknowledged batches',
    ['Math.max(link.matchOffset, message.matchOffset)', '0', 'observeTerm'],
  ),
  breaks(
    'incarnations end',
    'truncation-taken-for-loss',
    'holds a peer to an acknowledgement of an earlier term',
    ['if (message.term > link.term) link.matchOffset = 0;', ''],
  ),
];

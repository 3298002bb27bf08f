/** Faults in how a node carries out appends and reads. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const serverMutations: readonly Mutation[] = [
  breaks(
    'promises are on disk first',
    'answer-before-saved',
    'goes on before term and vote are on disk',
    [
      'await this.#hardState.save(term, vote, admitted);',
      'this.#hardState.save(term, vote, admitted).catch(this.#handlers.onFailed);',
      '#save',
    ],
  ),
  breaks(
    'a recovered node is alone',
    'recover-without-members',
    'gives up the other nodes and does not say so in the log',
    [
      "await log.appendOwn(term, ['membership', membershipBody({ ...alone, version })]);",
      'membershipBody({ ...alone, version });',
      'beginLineage',
    ],
  ),
  breaks('changes are found', 'backup-without-digests', 'copies entries that were changed', [
    '!batch.hasDigest()',
    'false',
    'verified',
  ]),
  breaks('a leader begins with a no-op', 'no-noop', 'leads without a batch of its own', [
    "const noop = this.proposeOwn('noop'",
    "if (this.#ledTerm > 0) return; const noop = this.proposeOwn('noop'",
  ]),
  breaks(
    'acknowledged is committed',
    'acknowledge-when-ordered',
    'acknowledges an append that has its place',
    [
      'const end = batchEnd(header); this.#waitFor(end,',
      'const end = batchEnd(header); this.#waitFor(0,',
      'Orderer',
    ],
  ),
  breaks(
    'acknowledged is committed',
    'acknowledge-early',
    'acknowledges what ends a little behind the commit offset',
    ['if (end > offset)', 'if (end > offset + 300)', 'committed'],
  ),
  breaks('retries are exact', 'no-deduplication', 'orders a retry again', [
    'if (sequence > lastSequence(recent))',
    'if (sequence > 0)',
    'decideSequence',
  ]),
  breaks('retries are exact', 'any-bytes-a-retry', 'takes other bytes for a retry', [
    'if (original === shortened(digest))',
    'if (original !== undefined)',
    'decideSequence',
  ]),
  breaks('retries are exact', 'keys-forgotten', 'orders an append again that has a key', [
    "if (record === undefined) return { type: 'order' };",
    "if (record !== 0) return { type: 'order' };",
  ]),
  breaks('retries are exact', 'keys-forgotten-early', 'forgets a key after seconds for new ones', [
    'if (this.#ring === null || this.#count < keysMax) return undefined;',
    'if (this.#ring !== undefined) return undefined;',
    'problem',
  ]),
  breaks('retries are exact', 'any-bytes-a-key', 'takes other bytes under a key for a retry', [
    "!digest.startsWith(record.toString('hex', keyBytes, offsetAt))",
    'false',
  ]),
  breaks(
    'retries are exact',
    'retry-answered-at-once',
    'acknowledges a retry whose original is not committed',
    ['this.#waitFor(end,', 'this.#waitFor(0,', '#acknowledgeAgain'],
  ),
  breaks('producers are in order', 'gap-taken', 'takes a batch with a gap before it', [
    'this.#lastSequence !== 0 && sequence !== this.#lastSequence + 1',
    'false',
  ]),
  breaks(
    'producers are in order',
    'late-copies-taken',
    'goes on reading a stream that the client has replaced',
    ['if (older === opened) return;', 'return;', '#endOlderWriters'],
  ),
  breaks(
    'producers are in order',
    'streams-outlive-terms',
    'goes on reading streams when it does not lead any more',
    ['for (const session of this.#writers) session.end(this.#parts.members.notLeader());', ''],
  ),
  breaks(
    'producers are in order',
    'names-pushed-out',
    'forgets producers that have a name for those that have none',
    ['const isNamed = header.entryCount > 0;', 'const isNamed = false;'],
  ),
  breaks(
    'producers are in order',
    'names-forgotten-early',
    'forgets a name of today for a new one',
    ['nowMs - oldest.timeMs >= producerNameMsMin', 'true', 'nameProblem'],
  ),
  breaks('producers are in order', 'fenced-goes-on', 'lets an older epoch of a producer go on', [
    'if (epoch === producer.epoch)',
    'if (epoch <= producer.epoch)',
    'current',
  ]),
  breaks(
    'producers are in order',
    'expired-goes-on',
    'lets a producer go on in an epoch that the log does not know',
    [
      'if (producer === undefined || epoch > producer.epoch) {',
      'if (producer === undefined) {',
      'current',
    ],
  ),
  breaks('conditions are kept', 'conditions-first', 'rejects a retry because of its own effect', [
    "case 'duplicate': ",
    "case 'duplicate': if (this.#conflictOf(append) !== undefined) return this.#reject(append, this.#conflictOf(append)); ",
  ]),
  breaks(
    'conditions are kept',
    'end-not-compared',
    'orders an append that expected an earlier end',
    ['if (expect < dataEnd)', 'if (false)', '#conflictOf'],
  ),
  breaks(
    'conditions are kept',
    'token-not-compared',
    'orders an append under a fencing token that is not in force',
    ['(inForce === null || !inForce.equals(token))', 'false'],
  ),
  breaks('rejections are true', 'reject-alone', 'rejects without asking a quorum', [
    'await this.#driver.readIndex();',
    '',
    '#isStillLeading',
  ]),
  breaks(
    'rejections are true',
    'reject-uncommitted',
    'rejects before what the rejection rests on is committed',
    [
      'const decidedAt = this.#store.endOffset; const term = this.#driver.leadingTerm;',
      'const decidedAt = 0; const term = this.#driver.leadingTerm;',
    ],
  ),
  breaks(
    'outcomes are honest',
    'deposed-says-none',
    'says that nothing happened when it is deposed',
    [
      "this.#failWaiting(this.#members.notLeader('unknown'));",
      "this.#failWaiting(this.#members.notLeader('none'));",
    ],
  ),
  breaks('outcomes are honest', 'stopping-says-none', 'says that nothing happened when it stops', [
    "withOutcome(error, 'unknown')",
    "withOutcome(error, 'none')",
    'stop',
  ]),
  breaks(
    'outcomes are honest',
    'expired-says-none',
    'says that nothing happened to a producer that it has forgotten',
    ["const extras = { outcome: 'unknown' };", "const extras = { outcome: 'none' };"],
  ),
  breaks(
    'the table follows the log',
    'table-outlives-cut',
    'keeps the table of producers when it cuts the log',
    [
      'this.#tip = this.#replay();',
      "const { producers } = this.#tip; this.#tip = this.#replay(); Object.defineProperty(this.#tip, 'producers', { value: producers });",
      'truncate',
    ],
  ),
  breaks(
    'the table follows the log',
    'table-lost-at-restart',
    'forgets the producers of a checkpoint',
    ["asList(value, 'the producer table')", "asList(value, 'the producer table').slice(0, 0)"],
  ),
  breaks(
    'the table follows the log',
    'checkpoint-uncommitted',
    'writes into a checkpoint what is not committed',
    [
      'const state = this.#committed.toJson(); await saveCheckpoint(this.files.disk, this.files.directory, offset, state, pause);',
      'await saveCheckpoint(this.files.disk, this.files.directory, this.#tip.endOffset, this.#tip.toJson(), pause);',
    ],
  ),
  breaks(
    'nothing committed is cut',
    'checkpoint-not-durable',
    'writes a checkpoint of what this disk has not synced',
    ['offset > this.durableOffset || ', '', 'Store'],
  ),
  breaks('time does not go back', 'clock-believed', 'takes the time of a clock that went back', [
    'return Math.max(nowMs, lastMs);',
    'return nowMs;',
    'ClusterClock',
  ]),
  breaks('time is what a majority says', 'own-clock-believed', 'dates entries by its own clock', [
    'Math.min(Math.max(ownMs, reachedMs - apartMsMax), reachedMs + apartMsMax)',
    'ownMs',
  ]),
  breaks(
    'time is what a majority says',
    'latest-clock-believed',
    'dates entries by the clock that is furthest ahead',
    ['Math.min(this.#nodesCount() >>> 1, times.length - 1)', '0'],
  ),
  breaks('nobody waits for the slow', 'unbounded-log', 'orders however much is not committed', [
    'pendingBytes < this.#capacity.shareOf(pendingBytesMax) && ',
    '',
    'hasRoom',
  ]),
  breaks(
    'nobody waits for the slow',
    'unsynced-log',
    'orders however much is not on its own disk',
    [
      'this.#store.endOffset - this.#store.readableOffset',
      'this.#store.endOffset - this.#store.commitOffset',
    ],
  ),
  breaks('peers are fed', 'bodies-not-given', 'does not answer a follower that lacks a body', [
    'if (batch?.header.offset !== offset)',
    'if (batch?.header.offset === offset)',
  ]),
  breaks('reads are committed', 'read-uncommitted', 'serves what is durable and not committed', [
    'Math.min(this.commitOffset, this.durableOffset)',
    'this.durableOffset',
    'readableOffset',
  ]),
  breaks('reads are committed', 'read-unsynced', 'serves what is committed and not on this disk', [
    'Math.min(this.commitOffset, this.durableOffset)',
    'this.commitOffset',
    'readableOffset',
  ]),
  breaks('waiters wake', 'lost-wake-up', 'lets a reader sleep for whom there is a little', [
    'if (waiter.offset < readable)',
    'if (waiter.offset + 300 < readable)',
    'advanced',
  ]),
  breaks('waiters wake', 'silent-tails', 'does not tell tails that there is more', [
    'for (const tail of this.#tails) tail.advance();',
    '',
    'advanced',
  ]),
  breaks(
    'questions go round',
    'end-from-memory',
    'answers what the end is without asking a quorum',
    ['if (request.linearizable)', 'if (false)', 'end'],
  ),
  breaks(
    'questions go round',
    'end-of-the-past',
    'answers what the end is before this node has got there',
    ['while (store.readableOffset < offset)', 'while (false)', 'Service'],
  ),
  changesNothing('rarer-checkpoints', 'writes a checkpoint after more batches', [
    'const checkpointBatchesMax = 50_000;',
    'const checkpointBatchesMax = 60_000;',
  ]),
  changesNothing('narrower-gate', 'reads less at a time', [
    'const diskReadsMax = 16;',
    'const diskReadsMax = 8;',
    'diskReadsMax',
  ]),
];

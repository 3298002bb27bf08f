/** Faults in the sharing of a data directory, and in the sessions that carry writes across a takeover. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const once = 'a call takes effect once across a takeover';
const carriesOn = 'processes carry on without their owner';
const options = 'a takeover keeps the options';

export const takeoverMutations: readonly Mutation[] = [
  breaks(once, 'revoked-result-ignored', 'sends a write again although it had taken effect', [
    '[unanswered.slot]',
    '[-1]',
    'StreamCall',
  ]),
  breaks(once, 'revoked-write-applied', 'applies a write that arrives after its revocation', [
    'session.number > number || session.isRevoked',
    'session.number > number',
    'Sessions',
  ]),
  breaks(once, 'batched-write-unrecorded', 'records no result for the appends of a batch', [
    'sessions?.record(command, reply);',
    '',
    'applyBatch',
  ]),
  breaks(once, 'session-expires-at-once', 'removes a session at its first check', [
    'session?.isUsed === true',
    'false',
    'checkSession',
  ]),
  breaks(once, 'lost-write-has-no-outcome', 'treats a write to a dead owner as never sent', [
    'this.#held.clear(); this.channel.abandon(reason, this.isBound)',
    'this.#held.clear(); this.channel.abandon(reason, false)',
    'Route',
  ]),
  breaks(
    'a directory has one writer',
    'lock-released-early',
    'releases the lock before the node has stopped',
    [
      'stopListening: async () => listener?.close()',
      'stopListening: async () => { await listener?.close(); await lock.release(); }',
      'contend',
    ],
  ),
  breaks(carriesOn, 'departure-is-final', 'fails a stream call whose owner has left', [
    "failure.code === 'SHUTTING_DOWN' || failure.code === 'CLOSED'",
    'false',
    'StreamCall',
  ]),
  breaks(carriesOn, 'successor-not-awaited', 'stops serving before a successor has loaded', [
    'this.hasSuccessor = await this.#findSuccessor()',
    'this.hasSuccessor = false',
    'LinkServer',
  ]),
  breaks(options, 'takeover-starts-retention', "applies a successor's retention limit", [
    "!deletes && name !== 'segmentBytesMax'",
    "name !== 'segmentBytesMax'",
    'mayAdd',
  ]),
  breaks(options, 'takeover-forgets-options', "starts with the successor's options only", [
    '[this.#review.options.forTakeover, hold]',
    '[this.#review.options.own, hold]',
    'Attachment',
  ]),
  breaks(options, 'earlier-options-forgotten', 'remembers only the options of the latest owner', [
    'this.#seen = { ...this.#seen, ...options };',
    'this.#seen = options;',
    'KnownOptions',
  ]),
  breaks(
    carriesOn,
    'earlier-release-stays',
    'leaves the directory to an owner of an earlier release',
    ['compareReleases(greeting?.release, this.#release) < 0', 'false', 'OwnerReview'],
  ),
  breaks(
    once,
    'yield-loses-outcome',
    'does not tell its application which calls were not executed',
    ["this.#state.name === 'leaving' && !this.#state.service.hasWrites", 'false', 'LinkServer'],
  ),
];

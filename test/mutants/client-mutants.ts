/** Faults in the client. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const clientMutations: readonly Mutation[] = [
  breaks(
    'clients keep order',
    'new-sequence-each-time',
    'sends a batch again under another sequence',
    [
      '{ sequence, stagedAt, ...sealed }',
      '{ sequence: flight.attempts > 1 ? this.#nextSequence++ : sequence, stagedAt, ...sealed }',
      '#send',
    ],
  ),
  breaks(
    'bodies wait for references',
    'unchosen-followers-listed',
    'tells the leader that followers have a body which it did not upload to them',
    ['takers.map(({ nodeId }) => nodeId)', 'this.#stage.map(({ nodeId }) => nodeId)', '#sendNext'],
  ),
  breaks('clients keep order', 'not-sent-again', 'sends nothing again on a new stream', [
    'this.#sentCount = 0;',
    '',
    '#hello',
  ]),
  breaks('clients keep order', 'session-each-time', 'begins a new session with every stream', [
    'epoch: this.#epoch };',
    'epoch: (this.#identity = this.#newIdentity(), 0) };',
    '#hello',
  ]),
  breaks(
    'clients keep order',
    'missing-not-staged',
    'does not send a body again that a node asks for',
    ['if (sequences.includes(flight.sequence))', 'if (false)', 'onMissing'],
  ),
  breaks(
    'outcomes are honest',
    'given-up-is-none',
    'says that nothing happened to what it gives up',
    ["attempts > 0 ? 'unknown' : 'none'", "'none'"],
  ),
  breaks(
    'outcomes are honest',
    'expired-is-none',
    'sends again in a new session what the old one may have brought into the log',
    ['this.#flights.filter(({ attempts }) => attempts > 0)', '[]', '#onSessionOver'],
  ),
  breaks(
    'clients keep order',
    'zombie-producer',
    'shuts out a newer process of a name that the log has forgotten',
    [
      "if (error.code === 'EPOCH_FENCED' || this.#name !== undefined)",
      "if (error.code === 'EPOCH_FENCED')",
    ],
  ),
  breaks(
    'outcomes are honest',
    'deadline-is-none',
    'says that nothing happened to what is in flight at its deadline',
    ["stage === 'sent' ? 'unknown' : 'none'", "'none'"],
  ),
  breaks(
    'clients keep order',
    'gap-not-closed',
    'forgets that entries move up when one before them is given up',
    ['submission.at = end;', '', 'removeSettled'],
  ),
  breaks('outcomes are honest', 'flush-forgets', 'takes what nobody asks for to be settled', [
    'if (this.#submissionCount > this.#attached.size)',
    'if (false)',
  ]),
  breaks('reads are committed', 'client-believes-pages', 'does not verify pages', [
    'if (batch.offset !== next)',
    'if (false)',
    'checkPage',
  ]),
  breaks(
    'reads are committed',
    'later-version-spoils-page',
    'keeps back what comes before a batch of a later version',
    ['if (batch.at > 0)', 'if (false)', 'checkPage'],
  ),
  breaks(
    'reads are committed',
    'reader-at-batch',
    'begins with the batch instead of the entry that was asked for',
    [
      'new Entries(bytes, offset, wanted.from, logId)',
      'new Entries(bytes, offset, 0, logId)',
      'WantedEntries',
    ],
  ),
  breaks('reads are committed', 'reader-ends-early', 'ends where the log of any one node does', [
    'this.end(true, scope.signal)',
    'this.end(false, scope.signal)',
    'readable',
  ]),
  breaks('waiters wake', 'early-caught-up', 'says after each page that the reader has all', [
    'if (next < page.commitOffset || wanted.count === 0) continue;',
    'if (wanted.count === 0) continue; if (next < page.commitOffset) options.onCaughtUp?.(next);',
  ]),
  breaks('clients keep order', 'moves-not-followed', 'never looks for the new nodes of a log', [
    'await this.#relocate();',
    'return;',
    '#locate',
  ]),
  changesNothing('later-lookout', 'looks for another leader a little later', [
    'this.#isWelcome ? checkMs : this.#backoff.next()',
    'this.#isWelcome ? 275 : this.#backoff.next()',
    'LeaderStream',
  ]),
  breaks('one name is one cluster', 'fastest-cluster', 'chooses the cluster that answers first', [
    '[...this.#unheard].every(isListed)',
    'true',
    'Discovery',
  ]),
  breaks('one name is one cluster', 'fastest-lineage', 'chooses between two serving lineages', [
    'if (this.hasServingNode && isFirstReply)',
    'if (false)',
    'ClusterIdentity',
  ]),
];

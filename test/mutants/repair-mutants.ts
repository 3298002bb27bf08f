/** Faults in how a node repairs what its disk has lost. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const repairMutations: readonly Mutation[] = [
  breaks(
    'recovery verifies',
    'zeroed-batch-forgotten',
    'takes a zeroed last batch for unwritten space',
    ['await mayHideBatch(window, end)', 'false', 'judge'],
  ),
  breaks(
    'recovery verifies',
    'block-unverified',
    'writes the beginning of a block again without verifying it',
    [
      'const { next } = wholeBatches(bytes, baseOffset, offset, endOffset - offset);',
      'const next = endOffset;',
    ],
  ),
  breaks(
    'corruption is repaired',
    'known-members-only',
    'asks nobody for lost batches but the members that it could read of',
    [
      '[...new Set([...this.#options.peers(), ...this.#linked])]',
      '[...new Set(this.#options.peers())]',
    ],
  ),
  breaks(
    'repairs are proven',
    'donor-unconfirmed',
    'believes a donor although nothing on this disk confirms it',
    ["follows === true ? 'same' : 'unknown'", "'same'"],
  ),
  breaks(
    'repairs are proven',
    'donor-contradicted',
    'believes a donor although this disk contradicts it',
    ["known === place.chain ? 'same' : 'different'", "'same'"],
  ),
  breaks(
    'repairs are proven',
    'donor-chain-unchecked',
    'does not check that the batches of a donor follow each other',
    ["if (wrong !== undefined) return 'noProof';", ''],
  ),
  breaks(
    'repairs are proven',
    'first-header-first',
    'writes the first header before what follows it',
    [
      'await file.write(parts.slice(1), position + headerBytes); await file.write(parts.slice(0, 1), position);',
      'await file.write(parts.slice(0, 1), position); await file.write(parts.slice(1), position + headerBytes);',
    ],
  ),
  breaks('repairs are proven', 'repairs-uncommitted', 'repairs what may still be cut back', [
    'Math.min(source.committedEnd().offset, log.durableOffset)',
    'log.durableOffset',
  ]),
  breaks(
    'repairs are proven',
    'created-not-in-directory',
    'does not sync the directory of a segment that it has created again',
    ['await disk.syncDirectory(directory); this.created.push', 'this.created.push'],
  ),
  breaks('corruption is repaired', 'read-not-repaired', 'does not repair what a read finds', [
    'if (repair === undefined || !isLoss(error) || offset >= repair.endOffset)',
    'if (true)',
  ]),
  breaks(
    'corruption is repaired',
    'loss-reported-as-final',
    'says that no retry can help while a node that may have the batch has not answered',
    ['if ((unproven?.unanswered ?? 0) === 0 || !isLoss(lost))', 'if (true)'],
  ),
  breaks(
    'corruption is repaired',
    'stops-for-a-loss',
    'stops for a batch that it cannot give now',
    ["new Set(['DATA_CORRUPT', 'UNAVAILABLE'])", "new Set(['DATA_CORRUPT'])"],
  ),
  breaks('corruption is repaired', 'nothing-scrubbed', 'never checks the log by itself', [
    'await scrubSegment(this.#repair, baseOffset, (bytes) => this.#pause(bytes));',
    '',
  ]),
  breaks('repairs are proven', 'restores-what-was-cut', 'creates a segment that was cut off', [
    '|| !log.segments.includes(baseOffset)',
    '',
  ]),
  breaks(
    'corruption is repaired',
    'stale-index',
    'continues with the file and the index from before the repair',
    ['return this.#reader.drop(baseOffset);', 'return Promise.resolve();', 'segmentRepaired'],
  ),
  breaks(
    'corruption is repaired',
    'cut-instead-of-repaired',
    'cuts off what other nodes could restore',
    ["if (corruption.kind === 'within') {", 'if (false) {'],
  ),
  breaks(
    'nothing committed is cut',
    'cut-before-all-answered',
    'cuts its log while a node that may have the batch has not answered',
    ['(1 + unanswered + lostElsewhere)', '(1 + lostElsewhere)'],
  ),
  breaks(
    'nothing committed is cut',
    'cut-what-others-lost',
    'cuts off what another node has lost too',
    ['(1 + unanswered + lostElsewhere)', '(1 + unanswered)'],
  ),
  breaks(
    'nothing committed is cut',
    'cut-uncounted',
    'does not count itself among the nodes that lost a batch',
    ['(1 + unanswered + lostElsewhere)', '(unanswered + lostElsewhere)'],
  ),
  breaks(
    'nothing committed is cut',
    'loss-reported-as-nothing',
    'tells other nodes that it never had what it has lost',
    ['lost = items.length === 0 && (await this.#mayHold(offset));', 'lost = false;'],
  ),
  breaks(
    'nothing committed is cut',
    'cut-before-a-leader',
    'cuts its log before it has heard a leader',
    ['if (!this.#leaderIsHeard)', 'if (false)', '#repair'],
  ),
  breaks(
    'nothing committed is cut',
    'cut-as-it-was',
    'cuts its log and stays the same incarnation',
    ['if (directory.admitted)', 'if (false)', '#repair'],
  ),
  changesNothing('patient-repair', 'waits longer for a reply from a peer', [
    'const replyMsMax = 2000;',
    'const replyMsMax = 2100;',
    'replyMsMax',
  ]),
];

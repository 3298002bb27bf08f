/** Positions in a log whose entries an earlier release has written, and whose state therefore has no chain value for them. */
import t from 'tap';
import type { BatchHeader, BatchKind } from '../../../proto/batch.js';
import { batchEnd, buildBatch, genesisChain, pointAfter } from '../../../proto/batch.js';
import { encodeEntries } from '../../../proto/entries.js';
import { formatPosition, noProof, proofOf } from '../../../proto/position.js';
import { decodeBase, encodeBase } from '../../../server/log/base.js';
import { LogState } from '../../../server/log/log-state.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import { HistoryProofs } from '../../../server/replica/write/history-proofs.js';

function add(state: LogState, kind: BatchKind, fields: { sequence?: number } = {}): BatchHeader {
  const body = encodeEntries(kind === 'data' ? [Buffer.from('entry')] : []);
  const place = { offset: state.endOffset, term: 1, timeMs: 1 };
  const { header } = buildBatch(
    { ...ownProposal(kind, body), ...place, ...fields },
    body,
    state.endChain,
  );
  state.apply(header, body);
  return header;
}

function oldLog(): { readonly tip: LogState; readonly data: BatchHeader } {
  const tip = LogState.empty(genesisChain('log'));
  add(tip, 'noop', { sequence: 0 });
  return { tip, data: add(tip, 'data') };
}

t.test('a base has a data point only after a leader of this release', async (t) => {
  const { tip } = oldLog();
  const baseOf = async (): Promise<Buffer> => Buffer.concat((await encodeBase(tip)).parts);
  t.notMatch(String(await baseOf()), 'point');
  for (const kind of ['noop', 'data'] as const) {
    const header = add(tip, kind);
    add(tip, 'noop');
    t.same(decodeBase(await baseOf(), 'the base').dataPoint, pointAfter(header));
  }
});

t.test('the leader reads the proof of the last old entry, and retries a failed read', async (t) => {
  const { tip, data } = oldLog();
  add(tip, 'noop');
  let lookups = 0;
  const proofs = new HistoryProofs('log', { tip }, async (end) => {
    if ((lookups += 1) === 1) throw new Error('the archive is unreachable');
    return end === batchEnd(data) ? data.chain : undefined;
  });
  const position = formatPosition('log', batchEnd(data), proofOf(data.chain));
  for (const _attempt of ['failed', 'successful']) {
    t.equal(proofs.delayOf(position)?.code, 'UNAVAILABLE');
    await Promise.resolve();
  }
  t.same([proofs.delayOf(position), proofs.conflictOf(position)], [undefined, undefined]);
  t.same(
    ['1'.repeat(16), noProof].map(
      (proof) => proofs.conflictOf(formatPosition('log', batchEnd(data), proof))?.code,
    ),
    ['HISTORY_CHANGED', 'OFFSET_INVALID'],
  );
  t.equal(lookups, 2);
});

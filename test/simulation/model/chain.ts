/**
 * A log, written out: `term:length;` for each batch, `term:length@a1b1c2,abc,;` for one with a
 * membership: the members and their incarnations, the voters, the previous voters. It serves as the
 * chain value behind its last batch, so that equal chain values are equal logs by construction.
 */
import { foundingVersion } from '../../../server/raft/types.js';
import type { Mark, Membership, NodeId, TermStart } from '../../../server/raft/types.js';

export type Chain = string;

/** Also of a membership, which may come to lie where a no-op lay. */
export const noopBytes = 1;

/** The length of the batch that is proposed as the `number`-th, from 0: no two are the same. */
export function proposalBytes(number: number): number {
  return noopBytes + 1 + number;
}

/** Which proposal a batch is, or null for one of a leader's own. */
export function proposalOf(mark: Mark): number | null {
  const number = mark.end - mark.offset - noopBytes - 1;
  return number < 0 ? null : number;
}

/** The log with one more batch, and what that says of the members, if anything. */
export function extend(chain: Chain, term: number, bytes: number, membership?: Membership): Chain {
  const what = membership === undefined ? '' : `@${written(membership)}`;
  return `${chain}${term}:${bytes}${what};`;
}

function written({ members, voters, previousVoters }: Membership): string {
  const listed = members.map(({ id, incarnation }) => `${id}${incarnation}`);
  return [listed, voters, previousVoters].map((items) => items.toSorted().join('')).join(',');
}

function read(text: string): Membership {
  const [members = '', voters = '', previousVoters = ''] = text.split(',');
  return {
    members: (members.match(/../g) ?? []).map((member) => ({
      id: member.slice(0, 1),
      incarnation: Number(member.slice(1)),
      address: '',
    })),
    voters: voters.split(''),
    previousVoters: previousVoters.split(''),
    version: foundingVersion,
  };
}

/** The same log with the nodes in it renamed. */
export function renameIn(chain: Chain, newName: (id: NodeId) => NodeId): Chain {
  return chain.replace(/@([^;]*)/g, (_text, membership: string) => {
    const renamed = membership.replace(/[a-z]/g, (id) => newName(id));
    return `@${written(read(renamed))}`;
  });
}

const known = new Map<Chain, readonly Mark[]>();

export function marksOf(chain: Chain): readonly Mark[] {
  const marks = known.get(chain) ?? parse(chain);
  known.set(chain, marks);
  return marks;
}

function parse(chain: Chain): Mark[] {
  const marks: Mark[] = [];
  let offset = 0;
  let before = '';
  for (const text of chain.split(';').slice(0, -1)) {
    const [batch = '', what] = text.split('@');
    const [term = 0, bytes = 0] = batch.split(':').map(Number);
    const membership = what === undefined ? undefined : read(what);
    before = extend(before, term, bytes, membership);
    const end = offset + bytes;
    marks.push({ offset, end, term, chain: before, ...(membership && { membership }) });
    offset = end;
  }
  return marks;
}

export function endOf(chain: Chain): number {
  return marksOf(chain).at(-1)?.end ?? 0;
}

export function lastTermOf(chain: Chain): number {
  return marksOf(chain).at(-1)?.term ?? 0;
}

/** The log up to `offset`, or null if no batch ends there. */
export function prefixAt(chain: Chain, offset: number): Chain | null {
  if (offset === 0) return '';
  return marksOf(chain).find((mark) => mark.end === offset)?.chain ?? null;
}

/** What is whole of the log below `offset`. */
export function cutAt(chain: Chain, offset: number): Chain {
  return marksOf(chain).findLast((mark) => mark.end <= offset)?.chain ?? '';
}

export function commonPrefix(one: Chain, other: Chain): Chain {
  return marksOf(one).findLast((mark) => other.startsWith(mark.chain))?.chain ?? '';
}

export function termsOf(chain: Chain): TermStart[] {
  const terms: TermStart[] = [];
  for (const { term, offset } of marksOf(chain)) {
    if (terms.at(-1)?.term !== term) terms.push({ term, startOffset: offset });
  }
  return terms;
}

import { foundedBy } from '../../../server/raft/membership.js';
import type { Mark, Membership, MembershipAt, NodeId } from '../../../server/raft/types.js';

/** The empty log's end: the place before the first batch. */
const genesis: Mark = { offset: 0, end: 0, term: 0, chain: 'genesis' };

export function lastOf(marks: readonly Mark[]): Mark {
  return marks.at(-1) ?? genesis;
}

/** Of a cluster that is founded with learners too, which spares adding them. */
export function foundingOf(
  voters: readonly NodeId[],
  learners: readonly NodeId[] = [],
): Membership {
  return { ...foundedBy([...voters, ...learners], new Map()), voters };
}

/** What the log says of the members; the founding list if it says nothing. */
export function membershipsIn(marks: readonly Mark[]): MembershipAt[] {
  return marks.flatMap(({ offset, end, membership }) =>
    membership === undefined ? [] : [{ ...membership, offset, end }],
  );
}

/** Batches of the given lengths that follow `previous`, each with a chain value of its own. */
export function marksAfter(previous: Mark, term: number, lengths: readonly number[]): Mark[] {
  const marks: Mark[] = [];
  for (const length of lengths) {
    const { end: offset, chain } = lastOf(marks.length > 0 ? marks : [previous]);
    const end = offset + length;
    marks.push({ offset, end, term, chain: `${chain.slice(-40)}/${term}.${offset}.${length}` });
  }
  return marks;
}

/** Batches of the given terms and length from offset 0 on. */
export function marksOf(terms: readonly number[], length = 10): Mark[] {
  const marks: Mark[] = [];
  for (const term of terms) marks.push(...marksAfter(lastOf(marks), term, [length]));
  return marks;
}

/** Divides a bulk of jobs or flows into parts that each fit into one atomic operation. */
import { callBytesMax, callTooLarge } from '../../service/session.js';
import { flowJobsMax } from '../../core/limits.js';
import type { RequestOf } from '../../operations.js';
import { errorFor, invalidArgument } from './errors.js';

export type QueuedJob = RequestOf<'add'>['jobs'][number];

export interface Part {
  /** The positions of its jobs in the bulk, ascending. */
  readonly positions: readonly number[];
  /** The number of whole flows in it. A job without children counts as one. */
  readonly flows: number;
}

/** The text in one part. With escapes and multibyte characters, it still fits into one operation. */
const partLengthMax = 4 * 2 ** 20;

/** The field names and the numbers of a job. */
const fixedLength = 100;

/** The name of the operation and its other fields. */
const envelopeBytes = 100;

/** BullMQ promises that a bulk of flows is atomic, so it stays whole if it can. */
export function flowPartsOf(jobs: readonly QueuedJob[]): Part[] {
  const parts = partsOf(jobs);
  if (parts.length <= 1 || jobs.length > flowJobsMax) return parts;
  const bytes = jobs.reduce((sum, job) => sum + Buffer.byteLength(JSON.stringify(job)) + 1, 0);
  if (bytes + envelopeBytes > callBytesMax) return parts;
  return [{ positions: [...jobs.keys()], flows: parts.reduce((sum, part) => sum + part.flows, 0) }];
}

/** Only a single flow makes a part longer than `partLengthMax`. */
export function partsOf(jobs: readonly QueuedJob[]): Part[] {
  const parts: { positions: number[]; flows: number; length: number }[] = [];
  for (const { positions, length } of flowsOf(jobs)) {
    if (positions.length > flowJobsMax) {
      const message = `a flow may have at most ${flowJobsMax} jobs, got ${positions.length}; add further children with addBulk and the option parent`;
      throw invalidArgument(message, { limit: flowJobsMax });
    }
    // The text alone is too long, so the flow is not encoded. The limit of a single job's field is lower, and is named instead.
    if (positions.length > 1 && length - positions.length * fixedLength > callBytesMax)
      throw errorFor(callTooLarge(), { command: 'addJob' });
    const last = parts.at(-1);
    if (
      last === undefined ||
      last.positions.length + positions.length > flowJobsMax ||
      last.length + length > partLengthMax
    ) {
      parts.push({ positions, flows: 1, length });
    } else {
      for (const position of positions) last.positions.push(position);
      last.flows += 1;
      last.length += length;
    }
  }
  for (const { positions } of parts) positions.sort((a, b) => a - b);
  return parts;
}

/** BullMQ interleaves the flows of a bulk: it lists all roots, then their children, and so on. */
function flowsOf(jobs: readonly QueuedJob[]): { positions: number[]; length: number }[] {
  const flows: ReturnType<typeof flowsOf> = [];
  const byParent = new Map<string, (typeof flows)[number]>();
  for (const [position, job] of jobs.entries()) {
    const { queue, id, parent, hasChildren } = job;
    // Two flows with the same root ID have one root, which must get all its children at once.
    const joined =
      (parent && byParent.get(`${parent.queue}:${parent.id}`)) ??
      (hasChildren ? byParent.get(`${queue}:${id}`) : undefined);
    const flow = joined ?? { positions: [], length: 0 };
    if (joined === undefined) flows.push(flow);
    if (hasChildren) byParent.set(`${queue}:${id}`, flow);
    flow.positions.push(position);
    flow.length += lengthOf(job);
  }
  return flows;
}

function lengthOf({ queue, id, name, data, options, parent, deduplication }: QueuedJob): number {
  const texts = [queue, id, name, data, options, parent?.queue, parent?.id, deduplication?.id];
  return texts.reduce((sum, text) => sum + (text?.length ?? 0), fixedLength);
}

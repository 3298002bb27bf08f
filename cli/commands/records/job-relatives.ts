/** Finds the jobs that a removal deletes in addition to the selected ones; see records/jobs/state/removal.ts. */
import type { Inspector, JobDetails, JobReference, JobState } from '../../../records/inspector.js';
import { itemsOf } from '../../../records/inspector.js';

const concurrentReadsMax = 100;

/** Counts the descendants of `jobs` that are not among `jobs` themselves. */
export async function countDescendants(
  inspector: Inspector,
  jobs: readonly JobDetails[],
): Promise<number> {
  const keyOf = ({ queue, id }: JobReference): string => JSON.stringify([queue, id]);
  const found = new Set(jobs.map(keyOf));
  const parents: JobReference[] = jobs.filter(({ children }) => children > 0);
  for (const parent of parents) {
    const listed: JobReference[] = [];
    for (const outcome of ['unprocessed', 'processed', 'ignored', 'failed'] as const)
      for await (const child of inspector.listChildren(parent, outcome)) listed.push(child);
    await readEach(listed, async (child) => {
      const job = await inspector.job(child.queue, child.id);
      // The ID of a removed child may have been reused.
      if (!job?.parent || keyOf(job.parent) !== keyOf(parent) || found.has(keyOf(child))) return;
      found.add(keyOf(child));
      if (job.children > 0) parents.push(child);
    });
  }
  return found.size - jobs.length;
}

/** The IDs of the waiting parents that removing the jobs in `states` deletes. A parent is deleted with its last pending child. */
export async function removedParents(
  inspector: Inspector,
  queue: string,
  states: readonly JobState[],
): Promise<Set<string>> {
  const waiting = await idsIn(inspector, queue, ['waiting-children']);
  if (waiting.size === 0 || states.includes('waiting-children')) return waiting;
  const parentOf = new Map<string, { readonly id: string; pendingCount: number }>();
  await readEach([...waiting], async (id) => {
    const parent = { id, pendingCount: 0 };
    for await (const child of inspector.listChildren({ queue, id }, 'unprocessed')) {
      parent.pendingCount += 1;
      if (child.queue === queue) parentOf.set(child.id, parent);
    }
  });
  const removed = new Set<string>();
  for (const id of await idsIn(inspector, queue, states)) {
    let parent = parentOf.get(id);
    while (parent !== undefined && (parent.pendingCount -= 1) === 0) {
      removed.add(parent.id);
      parent = parentOf.get(parent.id);
    }
  }
  return removed;
}

export async function countMissing(
  inspector: Inspector,
  queue: string,
  ids: Iterable<string>,
): Promise<number> {
  let count = 0;
  await readEach([...ids], async (id) => {
    if (!(await inspector.hasJob({ queue, id }))) count += 1;
  });
  return count;
}

async function idsIn(
  inspector: Inspector,
  queue: string,
  states: readonly JobState[],
): Promise<Set<string>> {
  const ids = new Set<string>();
  for (const state of states)
    for await (const { id } of itemsOf((after) => inspector.listJobs(queue, state, after)))
      ids.add(id);
  return ids;
}

async function readEach<Item>(
  items: readonly Item[],
  read: (item: Item) => Promise<void>,
): Promise<void> {
  for (let start = 0; start < items.length; start += concurrentReadsMax)
    await Promise.all(items.slice(start, start + concurrentReadsMax).map(read));
}

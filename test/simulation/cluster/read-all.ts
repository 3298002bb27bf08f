/** What a node has, read from it as a client would. */
import { Archive } from './archive.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';

const pageBytes = 100_000;

/**
 * Everything that the node serves: what it knows to be committed, and has on its disk. What it has
 * trimmed comes from the archive.
 */
export async function readAll(
  node: SimulatedNode,
  archive: Pick<Archive, 'before'> = new Archive(),
): Promise<Buffer> {
  const { commitOffset, durableOffset, firstOffset } = await node.status();
  const end = Math.min(commitOffset, durableOffset);
  const { signal } = new AbortController();
  const pages = [archive.before(firstOffset)];
  for (let at = firstOffset; at < end;) {
    const page = await node.service.read({ offset: at, limit: pageBytes, waitMs: 0 }, signal);
    pages.push(page.batches);
    at = page.next;
  }
  return Buffer.concat(pages);
}

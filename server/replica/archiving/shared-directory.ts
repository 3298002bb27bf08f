/**
 * Proves that the nodes share a file archive before it gets the only copy of a segment. On one host, the same path can
 * lead to a local volume, which passes every check that this host can make. Each follower therefore reports how far it
 * finds its own segments in the archive, and the leader evicts only what a quorum finds.
 */
import type { NodeReport } from '../../peers/peer-messages.js';
import { quorumValue } from '../../raft/quorum.js';
import type { NodeId } from '../../raft/types.js';
import type { ArchiveContext } from './archive-context.js';

/** An NFS client can cache the absence of a file for a minute. */
const unseenMsMax = 75_000;

export class SharedDirectory {
  readonly #context: ArchiveContext;
  readonly #closing = new AbortController();
  /** The archive in which this node has found its segments up to `offset`. */
  #found: { readonly url: string; offset: number } | undefined;
  #isLooking = false;
  /** Since when the leader has uploaded more than a quorum has found, which is up to `offset`. */
  #unseen: { readonly offset: number; readonly sinceMs: number } | undefined;

  constructor(context: ArchiveContext) {
    this.#context = context;
  }

  get report(): NodeReport {
    return this.#found === undefined ? {} : { archivedOffset: this.#found.offset };
  }

  /** The leader may evict the segments before this offset. */
  get sharedOffset(): number {
    const { store, driver } = this.#context;
    if (!isDirectory(store.committed.archive?.url)) return Infinity;
    return quorumValue(driver.membership, (id) => this.#offsetOf(id));
  }

  /** On the leader, why eviction is suspended. */
  get problem(): string | undefined {
    const { clock, driver, settings } = this.#context;
    if (this.#unseen === undefined || clock.monotonicMs() - this.#unseen.sinceMs < unseenMsMax)
      return undefined;
    const blind = driver.membership.voters.filter((id) => this.#offsetOf(id) <= this.sharedOffset);
    return (
      `eviction is suspended: ${blind.join(', ')} cannot find the objects that ${settings.id} has uploaded; ` +
      'mount the same volume at the path of the archive on every node, and move the objects onto it'
    );
  }

  /** Called every second. `uploadedOffset` is the end of the uploaded segments if this node leads. */
  tick(uploadedOffset: number | undefined): void {
    const offset = this.sharedOffset;
    if (offset >= (uploadedOffset ?? 0)) this.#unseen = undefined;
    else if (this.#unseen?.offset !== offset)
      this.#unseen = { offset, sinceMs: this.#context.clock.monotonicMs() };
    if (this.#isLooking || this.#context.driver.leadingTerm !== null) return;
    this.#isLooking = true;
    // A failure looks to the leader like a missing object.
    void this.#findSegments()
      .catch(() => undefined)
      .finally(() => (this.#isLooking = false));
  }

  stop(): void {
    this.#closing.abort();
  }

  #offsetOf(id: NodeId): number {
    const { settings, reports } = this.#context;
    return id === settings.id ? Infinity : (reports.get(id)?.archivedOffset ?? 0);
  }

  /** Makes no request unless a complete segment has not been found yet. */
  async #findSegments(): Promise<void> {
    const { store, identity, buckets, uploads } = this.#context;
    const { signal } = this.#closing;
    const { archive } = store.committed;
    if (archive?.lineage !== identity.lineage || !isDirectory(archive.url)) return;
    if (this.#found?.url !== archive.url) this.#found = { url: archive.url, offset: 0 };
    const found = this.#found;
    for (;;) {
      const start = Math.max(found.offset, store.log.firstOffset);
      const end = store.log.segments.find((base) => base > start);
      if (end === undefined) return;
      const { store: objects, names } = await buckets.open(archive, signal);
      const range = { position: 0, length: 1 };
      // The limit of uploads also keeps a hung mount from occupying the threads that write the log.
      if (!(await uploads.run(() => objects.get(names.segment(start), range, signal)))) return;
      found.offset = end;
    }
  }
}

function isDirectory(url: string | undefined): boolean {
  return url?.startsWith('file:') === true;
}

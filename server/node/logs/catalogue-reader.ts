/** Reads the catalogue from this node's replica of the default log. */
import type { Replica } from '../../replica/replica.js';
import { firstVersionOf } from '../../identity/identity.js';
import type { Catalogue } from '../../log/catalogue.js';

export class CatalogueReader {
  readonly #replica: Replica;

  constructor(defaultLog: Replica) {
    this.#replica = defaultLog;
  }

  /** Committed, but possibly far behind: a node that joins replays every earlier catalogue. */
  get local(): Catalogue {
    return this.#replica.control.store.committed.catalogue;
  }

  /** See `LogRecord.epoch`. */
  get epoch(): number {
    return this.#replica.identity.lineage;
  }

  /** The cluster version that is committed. */
  get version(): number {
    const { control, identity } = this.#replica;
    return control.store.committed.memberships.at(-1)?.version ?? firstVersionOf(identity);
  }

  /** Includes every change that was committed before the call. Rejects without a quorum. */
  async current(signal: AbortSignal = new AbortController().signal): Promise<Catalogue> {
    await this.#replica.service.end({ linearizable: true }, signal);
    return this.local;
  }

  /** Like `current`, for background work that retries. */
  tryCurrent(): Promise<Catalogue | undefined> {
    return this.current().catch(() => undefined);
  }
}

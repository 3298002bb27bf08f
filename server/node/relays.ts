/** The services that the application has registered on this node, and the calls relayed to them. */
import type { ErasureService } from '../../proto/erasure.js';
import { erasureServices, isErasureService } from '../../proto/erasure.js';
import { LogLogError } from '../../proto/errors.js';
import { packageVersion } from '../../proto/generated.js';
import { jobSummaryService } from '../../proto/job-summary.js';
import type {
  LocalRelays,
  RelayedCall,
  RelayHandler,
  RelayHost,
  RelayReply,
  RelayRequest,
} from '../../proto/relay.js';
import {
  checkRelayed,
  feedSamplesService,
  groupSamplesService,
  handlerFailure,
} from '../../proto/relay.js';
import type { WaitForCapacity } from '../../proto/service.js';
import { compareReleases, describedRelease, oldestRelease } from '../../proto/versions.js';

/** Concurrent calls on a node. */
export const relayCallsMax = 4096;

/** Replies that wait because clients do not read earlier ones. */
export const waitingReplyBytesMax = 64 * 2 ** 20;

/** Smaller replies do not wait for memory. */
const smallReplyBytesMax = 16 * 1024;

/** They serve the metrics of their own node, and no client. */
const localOnly: ReadonlySet<string> = new Set([groupSamplesService, feedSamplesService]);

/** Every node has them, or they accompany a service that is announced. */
const unannounced: ReadonlySet<string> = new Set([
  ...localOnly,
  jobSummaryService,
  ...Object.values(erasureServices),
]);

export class Relays implements RelayHost, LocalRelays {
  readonly #announce: (services: readonly string[]) => void;
  readonly #handlers: Map<string, RelayHandler>;
  #calls = 0;
  #waitingBytes = 0;

  /** `own` are the unannounced services of the node itself. */
  constructor(
    announce: (services: readonly string[]) => void,
    own: Readonly<Record<string, RelayHandler>> = {},
  ) {
    this.#announce = announce;
    this.#handlers = new Map(Object.entries(own));
  }

  register(service: string, handler: RelayHandler): () => void {
    this.#handlers.set(service, handler);
    this.#announce(this.#offered);
    return () => {
      if (this.#handlers.get(service) !== handler) return;
      this.#handlers.delete(service);
      this.#announce(this.#offered);
    };
  }

  get erasureServices(): ErasureService[] {
    return [...this.#handlers.keys()].filter(isErasureService);
  }

  get #offered(): string[] {
    return [...this.#handlers.keys()].filter((service) => !unannounced.has(service));
  }

  async callLocal(service: string): Promise<Buffer | undefined> {
    const call = { log: undefined, right: 'read', payload: Buffer.alloc(0) } as const;
    return this.#handlers.get(service)?.(call, new AbortController().signal);
  }

  async call(
    target: Pick<RelayedCall, 'log' | 'refusal'>,
    { service, appends, payload, release }: RelayRequest,
    signal: AbortSignal,
    waitForCapacity?: WaitForCapacity,
  ): Promise<RelayReply> {
    if (release !== undefined && release !== packageVersion) checkClientRelease(release);
    checkRelayed(payload, 'none');
    const handler = this.#handlers.get(service);
    if (handler === undefined || localOnly.has(service)) {
      const name = JSON.stringify(service.slice(0, 80));
      throw new LogLogError('UNAVAILABLE', `this node does not run the service ${name}`);
    }
    if (appends && target.refusal !== undefined) throw target.refusal;
    if (this.#calls >= relayCallsMax) {
      const message = `this node is handling ${relayCallsMax} relayed calls, which is its limit; retry later`;
      throw new LogLogError('RESOURCE_EXHAUSTED', message, { limit: relayCallsMax });
    }
    this.#calls += 1;
    try {
      const reply = await handler(
        { right: appends ? 'append' : 'read', payload, ...target },
        signal,
      );
      checkRelayed(reply, 'unknown');
      // A large append would wait for the memory that its own request holds.
      if (!appends && reply.length > smallReplyBytesMax)
        await this.#wait(reply.length, waitForCapacity);
      return { payload: reply };
    } catch (error) {
      if (!signal.aborted) throw handlerFailure(error);
      throw new LogLogError('CANCELLED', 'the call was cancelled', { outcome: 'unknown' });
    } finally {
      this.#calls -= 1;
    }
  }

  async #wait(bytes: number, waitForCapacity: WaitForCapacity | undefined): Promise<void> {
    const granted = waitForCapacity?.();
    if (granted === undefined) return;
    if (this.#waitingBytes + bytes > waitingReplyBytesMax) {
      granted.catch(() => undefined);
      const message = 'the memory for relayed replies is exhausted; retry later';
      throw new LogLogError('RESOURCE_EXHAUSTED', message, { limit: waitingReplyBytesMax });
    }
    this.#waitingBytes += bytes;
    await granted.finally(() => (this.#waitingBytes -= bytes));
  }
}

/** A client of a later release makes the same check at its first status. */
function checkClientRelease(release: string): void {
  if (compareReleases(release, oldestRelease) >= 0) return;
  const message = `this client runs ${describedRelease(release)}, and the node runs ${packageVersion}; upgrade the client`;
  throw new LogLogError('PROTOCOL_VERSION', message);
}

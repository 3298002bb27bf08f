/** Reports the size of a state to the leader, and keeps its latest answer about disk space. */
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { asLogLogError } from '../proto/errors.js';
import type { ReportStateReply, ReportStateRequest } from '../proto/space.js';

const timeoutMs = 2000;

/** The pause after a leader of an earlier release has answered, or the client turned out to be read-only. */
const refusedMs = 300_000;

export interface SpaceReportParts {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly request: () => Omit<ReportStateRequest, 'beginsSnapshot'>;
  readonly onReply: (reply: ReportStateReply) => void;
}

export class SpaceReports {
  /** Undefined before the first answer, and while the leader gives none on principle. */
  latest: ReportStateReply | undefined;
  readonly #parts: SpaceReportParts;
  #refreshing: Promise<void> | undefined;
  #refusedUntilMs = -Infinity;

  constructor(parts: SpaceReportParts) {
    this.#parts = parts;
  }

  get isRefused(): boolean {
    return this.#parts.client.environment.clock.monotonicMs() < this.#refusedUntilMs;
  }

  /** Concurrent calls share one request. Never rejects: without a leader, the previous answer stays. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#send(false).finally(() => (this.#refreshing = undefined));
    return this.#refreshing;
  }

  /** Like `refresh`, and asks for a new segment. */
  announceSnapshot(): Promise<void> {
    return this.#send(true);
  }

  async #send(beginsSnapshot: boolean): Promise<void> {
    const { client, signal, request, onReply } = this.#parts;
    if (this.isRefused) return;
    try {
      const limits = { signal, timeoutMs };
      this.latest = await client[internal].reportState({ ...request(), beginsSnapshot }, limits);
    } catch (error) {
      const { code } = asLogLogError(error);
      if (code !== 'PROTOCOL_VERSION' && code !== 'PERMISSION_DENIED') return;
      this.latest = undefined;
      this.#refusedUntilMs = client.environment.clock.monotonicMs() + refusedMs;
      return;
    }
    onReply(this.latest);
  }
}

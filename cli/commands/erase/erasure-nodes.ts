/** Sends the calls of an erasure to the members of the cluster, none of which may be left out. */
import type { Client } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { sleep, timeoutMsMax } from '../../../common/call-scope.js';
import type {
  ArchiveListing,
  ErasureService,
  MachineReply,
  MachineStep,
  Survey,
  SurveyRequest,
} from '../../../proto/erasure.js';
import { erasureServices } from '../../../proto/erasure.js';
import type { ErrorCode } from '../../../proto/errors.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';

/** A node that restarts, or a log that elects a leader, is back within this time. */
const outageMsMax = 10_000;
const retryMs = 250;

const surveyTimeoutMs = 10_000;

/** After any other error, another attempt would end the same way, and could copy a whole store first. */
const outageCodes: ReadonlySet<ErrorCode> = new Set([
  'UNAVAILABLE',
  'DEADLINE',
  'SHUTTING_DOWN',
  'CLOSED',
  'CANCELLED',
  'NO_LEADER',
  'NOT_LEADER',
  'UNKNOWN_NODE',
]);

export class ErasureNodes {
  readonly #client: Client;
  readonly #signal: AbortSignal;

  constructor(client: Client, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  /** The members are read each time, so that one which joins meanwhile is covered. */
  async survey(offsets: SurveyRequest['offsets']): Promise<Map<string, Survey>> {
    const limits = { signal: this.#signal, timeoutMs: surveyTimeoutMs };
    const { nodes } = await this.#client.logs.list(limits);
    const surveys = nodes.map(async ({ id }) => {
      const survey = await this.#call<Survey>(
        id,
        erasureServices.logs,
        { offsets },
        surveyTimeoutMs,
        absent,
      );
      return [id, survey] as const;
    });
    return new Map(await Promise.all(surveys));
  }

  /** A step takes as long as the state is large. The connection notices a node that falls silent. */
  step(
    node: string,
    { service, log }: { readonly service: ErasureService; readonly log: string },
    step: MachineStep,
  ): Promise<MachineReply | null> {
    return this.#call(node, service, { log, ...step }, timeoutMsMax, unfinished);
  }

  /** Only nodes have access to an archive. */
  list(node: string, archive: string): Promise<ArchiveListing> {
    return this.#call(node, erasureServices.logs, { archive }, timeoutMsMax, unfinished);
  }

  async #call<Reply>(
    node: string,
    service: ErasureService,
    request: object,
    timeoutMs: number,
    describeOutage: (node: string, reason: string) => string,
  ): Promise<Reply> {
    const { clock } = this.#client.environment;
    const signal = this.#signal;
    const payload = Buffer.from(JSON.stringify(request));
    const call = { node, service, right: 'read', payload } as const;
    for (let endMs: number | undefined; ;) {
      try {
        const reply = await this.#client[internal].relay(call, { signal, timeoutMs });
        return JSON.parse(reply.toString()) as Reply;
      } catch (cause) {
        if (signal.aborted) throw cause;
        const { code, message } = asLogLogError(cause);
        if (!outageCodes.has(code))
          throw new LogLogError(code, `cannot erase on node ${node}: ${message}`, { cause });
        endMs ??= clock.monotonicMs() + outageMsMax;
        if (clock.monotonicMs() >= endMs)
          throw new LogLogError(
            'UNAVAILABLE',
            `deleted data remains: ${describeOutage(node, message)}; then repeat this command`,
            { cause },
          );
      }
      await sleep(clock, retryMs, signal);
    }
  }
}

function absent(node: string, reason: string): string {
  return (
    `node ${node} is down or lags (${reason}); start it and let it catch up, ` +
    'or remove it from the cluster and destroy its data directory'
  );
}

/** A running node also fails a step, as on a full disk, and may have the only copy of the data. */
function unfinished(node: string, reason: string): string {
  return `node ${node} has not completed its part (${reason}); resolve what 'loglog status' reports`;
}

/** `Append` and `AppendMany`. They need no producer: an idempotency key makes their retries safe. */
import { noKey, noProducer, sumsOf } from '../../../proto/batch.js';
import { LogLogError, withSafeRetry } from '../../../proto/errors.js';
import { appendsPerCallMax, nameBytesMax } from '../../../proto/limits.js';
import type {
  AppendManyReply,
  AppendManyRequest,
  AppendReply,
  AppendRequest,
} from '../../../proto/service.js';
import { keyHashOf } from '../../log/append-keys.js';
import { frame, offsetsOf } from './entry-framing.js';
import type { AppendResult, Orderer } from './orderer.js';

const refused: AppendReply = { offset: 0, end: 0, entryOffsets: [], existing: false, proof: '' };

interface Framed {
  readonly request: AppendRequest;
  readonly body: Buffer;
}

export class UnaryAppends {
  readonly #orderer: Orderer;
  readonly #check: (clusterId: string | undefined) => void;

  /** `check` throws if the replica has stopped, or belongs to another cluster. */
  constructor(orderer: Orderer, check: (clusterId: string | undefined) => void) {
    this.#orderer = orderer;
    this.#check = check;
  }

  async one(request: AppendRequest, signal: AbortSignal): Promise<AppendReply> {
    const append = framed(request);
    await this.#awaitRoom(request.clusterId, signal);
    const [result = cancelled()] = await this.#order([append], signal);
    if (result.type === 'committed') return replyOf(request, result);
    throw request.key === undefined ? result.error : withSafeRetry(result.error);
  }

  async many(request: AppendManyRequest, signal: AbortSignal): Promise<AppendManyReply> {
    if (request.appends.length > appendsPerCallMax) {
      const reason = `a call may have at most ${appendsPerCallMax} appends, got ${request.appends.length}`;
      throw new LogLogError('INVALID_ARGUMENT', reason, { limit: appendsPerCallMax });
    }
    if (request.appends.some(({ key }) => key === ''))
      throw new LogLogError('INVALID_ARGUMENT', 'every append of AppendMany needs a key');
    const appends = request.appends.map(framed);
    await this.#awaitRoom(request.clusterId, signal);
    const { problem } = this.#orderer;
    if (problem !== undefined) throw problem;
    const results = await this.#order(appends, signal);
    return {
      results: request.appends.map((append, index) => {
        const result = results[index] ?? cancelled();
        if (result.type === 'committed') return replyOf(append, result);
        if (result.error.outcome === 'none') return refused;
        throw withSafeRetry(result.error);
      }),
    };
  }

  /** Resolves when all have a result, or with none when the call is cancelled. */
  #order(appends: readonly Framed[], signal: AbortSignal): Promise<readonly AppendResult[]> {
    return new Promise((resolve) => {
      const results: AppendResult[] = [];
      let left = appends.length;
      if (left === 0) return resolve(results);
      const cancel = (): void => resolve([]);
      signal.addEventListener('abort', cancel);
      for (const [index, { request, body }] of appends.entries()) {
        const { expect, expectPosition, token, key } = request;
        const { bodyChecksum, digest } = sumsOf(body);
        this.#orderer.submit({
          kind: 'data',
          producer: noProducer,
          epoch: 0,
          sequence: 0,
          key: key === undefined ? noKey : keyHashOf(key),
          entryCount: request.entries.length,
          bodyChecksum,
          digest,
          body,
          stagedAt: [],
          done(result) {
            results[index] = result;
            if ((left -= 1) > 0) return;
            signal.removeEventListener('abort', cancel);
            resolve(results);
          },
          ...(expect !== undefined && { expect }),
          ...(expectPosition !== undefined && { expectPosition }),
          ...(token !== undefined && { token }),
        });
      }
    });
  }

  async #awaitRoom(clusterId: string | undefined, signal: AbortSignal): Promise<void> {
    while (!this.#orderer.hasRoom && !signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#orderer.onRoom(resolve);
        signal.addEventListener('abort', () => resolve(), { once: true });
      });
    }
    if (signal.aborted) throw new LogLogError('CANCELLED', 'the append was cancelled');
    this.#check(clusterId);
  }
}

export function nameProblemOf(name: string | undefined, what: string): LogLogError | undefined {
  if (name === undefined || Buffer.byteLength(name) <= nameBytesMax) return undefined;
  const reason = `${what} may have at most ${nameBytesMax} bytes, got ${Buffer.byteLength(name)}`;
  return new LogLogError('INVALID_ARGUMENT', reason, { limit: nameBytesMax });
}

function framed(request: AppendRequest): Framed {
  const problem = nameProblemOf(request.key, 'a key');
  if (problem !== undefined) throw problem;
  return { request, body: frame(request.entries) };
}

function cancelled(): AppendResult {
  const error = new LogLogError('CANCELLED', 'the append was cancelled', { outcome: 'unknown' });
  return { type: 'failed', error };
}

function replyOf(
  { entries }: AppendRequest,
  { offset, end, existing, proof }: Extract<AppendResult, { type: 'committed' }>,
): AppendReply {
  return { offset, end, entryOffsets: offsetsOf(entries, offset), existing, proof };
}

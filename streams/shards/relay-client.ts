/** Sends an operation to one node, once. The small appends of one turn of the event loop share a call. */
import { sleep } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { LogLogError } from '../../proto/errors.js';
import type { RelayRight } from '../../proto/relay.js';
import type { Operation } from '../service/operations.js';
import { isWrite } from '../service/operations.js';
import type { PageRequest, StreamPage } from '../service/read-operations.js';
import type { DueWork } from '../state/leases.js';
import type { Frame } from './relay-frames.js';
import { decodeFrames, encodeFrame, framesMax, resultIn, streamsService } from './relay-frames.js';

const batchedBytesMax = 16 * 2 ** 10;

/** Calls that wait for new data or work, per node. A connection may be limited to 1,024 calls, and writes need some. */
export const waitsPerNodeMax = 768;

/** The interval of the readers and workers beyond that. */
const pollMs = 1000;

export interface RelayTarget {
  /** Undefined for the default log. */
  readonly log: string | undefined;
  readonly node: string;
  readonly timeoutMs: number;
}

interface Batch {
  readonly frames: Buffer[];
  readonly replies: Promise<Frame[]>;
}

export class RelayClient {
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #batches = new Map<string, Batch>();
  readonly #waits = new Map<string, number>();

  constructor(client: Client, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  send(target: RelayTarget, name: Operation, request: object): Promise<object> {
    if (name === 'awaitWork')
      return this.#wait<DueWork>(
        target,
        name,
        request,
        { isPoll: true },
        (due) => !due.ready && !due.suspect,
      );
    if (name === 'page' && (request as PageRequest).mode === 'wait')
      return this.#wait<StreamPage>(
        target,
        name,
        request,
        { mode: 'now' },
        (page) => page.bytes.length === 0 && !page.stream.isClosed,
      );
    return this.#send(target, name, request);
  }

  /** Beyond the limit, the fields of `poll` make the call return at once. */
  async #wait<Result>(
    target: RelayTarget,
    name: Operation,
    request: object,
    poll: object,
    isEmpty: (result: Result) => boolean,
  ): Promise<Result> {
    const { clock } = this.#client.environment;
    const nextPollMs = clock.monotonicMs() + pollMs;
    const waits = (): number => this.#waits.get(target.node) ?? 0;
    const slots = waits() < waitsPerNodeMax ? 1 : 0;
    this.#waits.set(target.node, waits() + slots);
    const result = (await this.#send(
      target,
      name,
      slots > 0 ? request : { ...request, ...poll },
    ).finally(() => this.#waits.set(target.node, waits() - slots))) as Result;
    const leftMs = nextPollMs - clock.monotonicMs();
    // A worker's wait can be short on purpose.
    if (isEmpty(result) && leftMs > 0 && (slots === 0 || name === 'page'))
      await sleep(clock, leftMs, this.#signal);
    return result;
  }

  async #send(target: RelayTarget, name: Operation, request: object): Promise<object> {
    const frame = encodeFrame({ tag: name, value: request });
    const batch =
      name === 'append' && frame.length <= batchedBytesMax ? this.#batchFor(target) : undefined;
    const index = batch === undefined ? 0 : batch.frames.push(frame) - 1;
    const replies = await (batch?.replies ??
      this.#call(target, isWrite(name) ? 'append' : 'read', frame));
    const reply = replies[index];
    if (reply !== undefined) return resultIn(reply);
    throw new LogLogError('INTERNAL', `node ${target.node} did not answer a stream operation`, {
      outcome: 'unknown',
    });
  }

  #batchFor(target: RelayTarget): Batch {
    const key = `${target.log} ${target.node} ${target.timeoutMs}`;
    const open = this.#batches.get(key);
    if (open !== undefined && open.frames.length < framesMax) return open;
    const frames: Buffer[] = [];
    const replies = new Promise<Frame[]>((resolve) =>
      this.#client.environment.clock.soon(() => {
        this.#batches.delete(key);
        resolve(this.#call(target, 'append', Buffer.concat(frames)));
      }),
    );
    this.#batches.set(key, { frames, replies });
    return { frames, replies };
  }

  async #call(
    { log, node, timeoutMs }: RelayTarget,
    right: RelayRight,
    payload: Buffer,
  ): Promise<Frame[]> {
    const client = log === undefined ? this.#client : this.#client.log(log);
    const call = { node, service: streamsService, right, payload };
    return decodeFrames(await client[internal].relay(call, { timeoutMs, signal: this.#signal }));
  }
}

/**
 * Links from clients to nodes in memory: calls and streams take time, keep their order as TCP does,
 * and break when the link is cut or one end is gone.
 */
import { NodeConnection } from '../client/connection/node-connection.js';
import type { StreamHandlers } from '../client/transport/remote-service.js';
import type { Transport } from '../client/transport/transport.js';
import type { Clock, RandomSource } from '../common/clock.js';
import { LogLogError } from '../proto/errors.js';
import type { NodeApi, UnaryApi } from '../proto/methods.js';
import { forwardUnary } from '../proto/methods.js';
import type {
  TailHandlers,
  TailRequest,
  TailStream,
  UploadHandlers,
  UploadStream,
} from '../proto/service.js';
import { statusDigest } from '../proto/status-digest.js';
import { Bandwidth } from './bandwidth.js';
import type { Direction, LinkEnds, LinkFaults } from './client-link.js';
import { ClientLink } from './client-link.js';
import type { SessionLinks } from './client-session.js';
import { ClientSockets } from './client-sockets.js';
import type { Delay } from './delays.js';
import type { ProcessClock } from './process-clock.js';
import { RelayLink } from './relay-link.js';
import type { TraceHash } from './trace-hash.js';

/** Messages of a stream that the link takes before it asks the client to wait. */
const messagesMax = 16;

const neverAborted = new AbortController().signal;

/** A process that serves clients. */
export interface Server {
  readonly service: NodeApi;
  readonly clock: ProcessClock;
}

/** Where in the middle of a stream of batches or bodies it breaks. */
export interface UploadBreak {
  /** Messages that still arrive before the connection is cut. */
  readonly afterMessages: number;
  readonly lastMessage: 'lost' | 'delivered';
}

export class ClientNetwork {
  /** Every message takes its own time, up to this, but does not overtake others. */
  delayMsMax = 1;
  /** Told of what happens here, if there is one. */
  trace: TraceHash | null = null;
  readonly sockets: ClientSockets = new ClientSockets(
    (address) => this.#redirects.has(address) || this.#serverAt(address) !== undefined,
    (ends) => this.#linksOf(ends),
  );
  readonly #clock: Clock;
  readonly #random: RandomSource;
  readonly #serverAt: (address: string) => Server | undefined;
  /** By pair: what vanishes. */
  readonly #cut = new Map<string, ReadonlySet<Direction>>();
  readonly #delays = new Map<string, Delay>();
  readonly #slow = new Map<string, Delay>();
  readonly #breaks = new Map<string, UploadBreak>();
  /** By client. */
  readonly #bandwidths = new Map<string, Record<Direction, Bandwidth>>();
  readonly #redirects = new Map<string, Server>();
  readonly #links = new Set<ClientLink>();
  readonly #relayLinks = new WeakSet<ClientLink>();

  constructor(
    clock: Clock,
    random: RandomSource,
    /** Undefined while no process answers there. */
    serverAt: (address: string) => Server | undefined,
  ) {
    this.#clock = clock;
    this.#random = random;
    this.#serverAt = serverAt;
  }

  transport(client: string, clientClock: ProcessClock): Transport {
    return {
      open: (address) => {
        const dialler = this.sockets.dialler(client, clientClock, address);
        const timers = { clock: clientClock, backgroundTimers: clientClock };
        return new NodeConnection(address, { dialler, ...timers });
      },
    };
  }

  /** The client's later calls, to all nodes, share this bandwidth in each direction. */
  limitBandwidth(client: string, bitsPerSecond: number): void {
    this.#bandwidths.set(client, {
      request: new Bandwidth(this.#clock, bitsPerSecond),
      reply: new Bandwidth(this.#clock, bitsPerSecond),
    });
  }

  /** The address leads to another server until `heal`. Its open links break. */
  redirect(address: string, server: Server): void {
    this.#redirects.set(address, server);
    this.leave(address);
  }

  /** Both directions; what is open breaks. */
  cut(client: string, address: string): void {
    this.#cut.set(pairOf(client, address), new Set<Direction>(['request', 'reply']));
    this.#break((ends) => ends.client === client && ends.address === address);
  }

  /** What is sent in this direction vanishes; a link that lost something breaks in the end. */
  cutOneWay(client: string, address: string, direction: Direction): void {
    this.#cut.set(pairOf(client, address), new Set([direction]));
  }

  join(client: string, address: string): void {
    this.#cut.delete(pairOf(client, address));
  }

  /** The next stream with that many messages, or the one that is open, breaks in the middle. */
  breakUpload(client: string, address: string, where: UploadBreak): void {
    this.#breaks.set(pairOf(client, address), where);
  }

  /** How long messages of this pair take; null: as all others. */
  setDelay(client: string, address: string, delay: Delay | null): void {
    if (delay === null) this.#delays.delete(pairOf(client, address));
    else this.#delays.set(pairOf(client, address), delay);
  }

  /** What all messages to and from this node take besides. */
  slow(address: string, delay: Delay | null): void {
    if (delay === null) this.#slow.delete(address);
    else this.#slow.set(address, delay);
  }

  /** All links work again, and none worse than another. */
  heal(): void {
    this.sockets.heal();
    this.#cut.clear();
    this.#delays.clear();
    this.#slow.clear();
    this.#breaks.clear();
    // A relay stream would otherwise stay with the wrong server permanently.
    for (const link of this.#links)
      if (this.#relayLinks.has(link) && this.#redirects.has(link.ends.address)) link.break();
    this.#redirects.clear();
    for (const { request, reply } of this.#bandwidths.values()) {
      request.removeLimit();
      reply.removeLimit();
    }
  }

  /** The process that answered there has ended. */
  leave(address: string): void {
    this.#break((ends) => ends.address === address && !ends.socket.isForgotten);
    this.sockets.reset((ends) => ends.address === address);
  }

  /** The client's process has ended. */
  leaveClient(client: string): void {
    this.#break((ends) => ends.client === client);
    this.sockets.reset((ends) => ends.client === client);
  }

  #break(isAffected: (ends: LinkEnds) => boolean): void {
    for (const link of [...this.#links]) if (isAffected(link.ends)) link.break();
  }

  #open(ends: LinkEnds, onBroken: (error: LogLogError) => void): ClientLink {
    const pair = pairOf(ends.client, ends.address);
    const bandwidth = this.#bandwidths.get(ends.client);
    const faults: LinkFaults = {
      // A relay stream also carries the calls that follow a new limit.
      bandwidth: () => (this.#relayLinks.has(link) ? this.#bandwidths.get(ends.client) : bandwidth),
      delayMs: () => this.#delayMs(pair, ends.address),
      passes: (direction) => {
        this.trace?.add(direction, ends.client, ends.address);
        return this.#cut.get(pair)?.has(direction) !== true;
      },
    };
    const link = new ClientLink(this.#clock, ends, this.#links, faults, onBroken);
    return link;
  }

  #delayMs(pair: string, address: string): number {
    const random = this.#random;
    const ownMs = this.#delays.get(pair)?.(random) ?? random.fraction() * this.delayMsMax;
    return ownMs + (this.#slow.get(address)?.(random) ?? 0);
  }

  /** Once the first message is there. */
  #reach(link: ClientLink, serve: (service: NodeApi) => void, message?: unknown): void {
    link.send(
      'request',
      () => {
        const { address } = link.ends;
        const server = this.#redirects.get(address) ?? this.#serverAt(address);
        if (server === undefined) return link.break();
        link.serverClock = server.clock;
        link.deliver('request', () => serve(server.service));
      },
      message,
    );
  }

  /** What happens to the message that is being sent. */
  #takeBreak({ client, address }: LinkEnds): UploadBreak['lastMessage'] | null {
    if (this.#breaks.size === 0) return null;
    const pair = pairOf(client, address);
    const where = this.#breaks.get(pair);
    if (where === undefined) return null;
    const { afterMessages, lastMessage } = where;
    if (afterMessages > 0)
      this.#breaks.set(pair, { afterMessages: afterMessages - 1, lastMessage });
    else this.#breaks.delete(pair);
    return afterMessages > 0 ? null : lastMessage;
  }

  #linksOf(ends: LinkEnds): SessionLinks {
    const uncounted = { ...ends, transferred: { bytes: 0 } };
    return {
      service: this.#service(ends),
      relayStream: (handlers) => this.#relayStream(ends, handlers),
      ping: () =>
        this.#ask(uncounted, undefined, neverAborted, (service) =>
          service.status({}, neverAborted).then(statusDigest, () => 0),
        ),
      breakAll: () => this.#break(({ socket }) => socket === ends.socket),
    };
  }

  #service(ends: LinkEnds): NodeApi {
    return {
      ...forwardUnary((name, request, signal) =>
        this.#ask(ends, request, signal, (service: UnaryApi) => service[name](request, signal)),
      ),
      write: (hello, handlers) =>
        this.#upload(ends, (service, server) => service.write(hello, server), handlers),
      stage: (hello, handlers) =>
        this.#upload(ends, (service, server) => service.stage(hello, server), handlers),
      tail: (request, handlers) => this.#tail(ends, request, handlers),
    };
  }

  #relayStream(ends: LinkEnds, handlers: StreamHandlers): RelayLink {
    const link = this.#open(ends, (error) => handlers.onClose(error));
    this.#relayLinks.add(link);
    const stream = new RelayLink(link, handlers);
    this.#reach(link, (service) => stream.serve(service, this.#clock));
    return stream;
  }

  #ask<T>(
    ends: LinkEnds,
    request: unknown,
    signal: AbortSignal,
    call: (service: NodeApi) => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const link = this.#open(ends, reject);
      const cancel = () => {
        link.end();
        reject(new LogLogError('CANCELLED', 'the call was cancelled', { outcome: 'unknown' }));
      };
      // A cancelled call stops using bandwidth.
      if (this.#bandwidths.has(ends.client) && signal !== neverAborted)
        signal.addEventListener('abort', cancel);
      const settle = (run: () => void, reply?: T) =>
        link.send(
          'reply',
          () => {
            link.end();
            if (this.#bandwidths.has(ends.client)) signal.removeEventListener('abort', cancel);
            run();
          },
          reply,
        );
      this.#reach(
        link,
        (service) => {
          call(service).then(
            (answer) => settle(() => resolve(answer), answer),
            (error: unknown) => settle(() => reject(asError(error))),
          );
        },
        request,
      );
    });
  }

  #upload<Message, Reply>(
    ends: LinkEnds,
    open: (service: NodeApi, handlers: UploadHandlers<Reply>) => UploadStream<Message>,
    handlers: UploadHandlers<Reply>,
  ): UploadStream<Message> {
    const link = this.#open(ends, (error) => handlers.onClose(error));
    const queue: Message[] = [];
    let stream: UploadStream<Message> | undefined;
    let inFlight = 0;
    let isPaused = false;
    let isBlocked = false;
    let isFinished = false;
    const pump = () => {
      while (stream !== undefined && !isPaused) {
        const message = queue.shift();
        if (message === undefined) break;
        isPaused = !stream.send(message);
        inFlight -= 1;
      }
      if (isFinished && queue.length === 0) stream?.finish();
      if (!isBlocked || inFlight > 0) return;
      isBlocked = false;
      link.send('reply', () => handlers.onDrain());
    };
    this.#reach(link, (service) => {
      const onDrain = () => {
        isPaused = false;
        pump();
      };
      stream = open(service, {
        onReply: (reply) => link.send('reply', () => handlers.onReply(reply), reply),
        onDrain,
        onClose: (error) => closed(link, handlers, error),
      });
      link.onServerLost = () => stream?.close();
    });
    return {
      send: (message) => {
        const lastMessage = this.#takeBreak(ends);
        if (lastMessage === 'lost') link.break();
        inFlight += 1;
        link.send(
          'request',
          () => {
            queue.push(message);
            pump();
            if (lastMessage === 'delivered') link.break();
          },
          message,
        );
        isBlocked = inFlight >= messagesMax;
        return !isBlocked;
      },
      finish: () =>
        link.send('request', () => {
          isFinished = true;
          pump();
        }),
      close: () => {
        link.cancelTransfers();
        link.send('request', () => stream?.close());
      },
    };
  }

  #tail(ends: LinkEnds, request: TailRequest, handlers: TailHandlers): TailStream {
    const link = this.#open(ends, (error) => handlers.onClose(error));
    let stream: TailStream | undefined;
    this.#reach(link, (service) => {
      stream = service.tail(request, {
        onPage: (page) => link.send('reply', () => handlers.onPage(page), page),
        onClose: (error) => closed(link, handlers, error),
      });
      link.onServerLost = () => stream?.close();
    });
    return {
      credit: (pages) => link.send('request', () => stream?.credit(pages)),
      finish: () => link.send('request', () => stream?.finish()),
      close: () => {
        link.cancelTransfers();
        link.send('request', () => stream?.close());
      },
    };
  }
}

/** The node has ended a stream. */
function closed(
  link: ClientLink,
  handlers: Pick<TailHandlers, 'onClose'>,
  error?: LogLogError,
): void {
  link.send('reply', () => {
    link.end();
    handlers.onClose(error);
  });
}

function pairOf(client: string, address: string): string {
  return `${client} ${address}`;
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}

/** Runs the node's side of `RelayStream` at the far end of a simulated link, with the real encoding. */
import type { RelayMessages } from '../client/transport/relay-stream.js';
import type { StreamHandlers } from '../client/transport/remote-service.js';
import type { Clock } from '../common/clock.js';
import { loglogMethods } from '../proto/methods.js';
import type { RelayService } from '../proto/relay.js';
import type { RelayStreamReply, RelayStreamRequest } from '../proto/relay-stream.js';
import { RelayStreamCall } from '../server/api/relay-stream-call.js';
import type { CallHandlers, ServerCall } from '../server/api/server-call.js';
import type { ClientLink, Direction } from './client-link.js';

const { requestSerialize, responseDeserialize } = loglogMethods.relayStream;

export class RelayLink implements RelayMessages {
  readonly #link: ClientLink;
  readonly #client: StreamHandlers;
  #server: CallHandlers | undefined;
  #onReply: (reply: RelayStreamReply) => void = () => undefined;
  /** Keeps the order of messages whose arrival times differ only by rounding. */
  readonly #arrivals: Record<Direction, (() => void)[]> = { request: [], reply: [] };

  constructor(link: ClientLink, client: StreamHandlers) {
    this.#link = link;
    this.#client = client;
    link.onServerLost = () => this.#server?.onCancelled();
  }

  serve(service: RelayService, clock: Clock): void {
    const call: ServerCall = {
      queuedMessages: 0,
      start: (handlers) => void (this.#server = handlers),
      pause() {},
      resume() {},
      waitForCapacity: () => undefined,
      send: (bytes, onSent) =>
        this.#send('reply', () => this.#onReply(responseDeserialize(bytes)), bytes, onSent),
      end: () =>
        this.#send('reply', () => {
          this.#link.end();
          this.#client.onClose();
        }),
    };
    void new RelayStreamCall(service, call, clock, () => undefined);
  }

  onMessage(run: (reply: RelayStreamReply) => void): void {
    this.#onReply = run;
  }

  write(request: RelayStreamRequest, onSent?: () => void): void {
    const bytes = requestSerialize(request);
    this.#send('request', () => this.#server?.onMessage(bytes), bytes, onSent);
  }

  close(): void {
    this.#send('request', () => {
      this.#link.end();
      this.#server?.onCancelled();
    });
  }

  #send(direction: Direction, arrive: () => void, bytes?: Buffer, onSent?: () => void): void {
    const arrivals = this.#arrivals[direction];
    arrivals.push(arrive);
    this.#link.send(direction, () => arrivals.shift()?.(), bytes, onSent);
  }
}

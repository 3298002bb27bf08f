/** The calls of a process to one owner. They are held until that owner is known and ready. */
import { PortChannel } from '../../client/transport/port-channel.js';
import type { LogLogError } from '../../proto/errors.js';
import type { FromNode, ToNode } from '../../proto/port.js';
import type { Link } from './link.js';

type Sender = Pick<Link<ToNode, unknown>, 'send'>;

export class Route {
  readonly channel: PortChannel;
  #deliver: (messages: readonly FromNode[]) => void = () => undefined;
  #link: Sender | undefined;
  /** By call. Each caller limits what it has in flight. */
  readonly #held = new Map<number, ToNode[]>();

  constructor() {
    this.channel = new PortChannel({
      postMessage: (message, transferred) => {
        if (this.#link === undefined) this.#hold(message);
        else this.#link.send([message], transferred);
      },
      on: (_event, listener) => (this.#deliver = listener),
    });
  }

  get isBound(): boolean {
    return this.#link !== undefined;
  }

  bind(link: Sender): void {
    this.#link = link;
    link.send([...this.#held.values()].flat());
    this.#held.clear();
  }

  deliver(message: FromNode): void {
    this.#deliver([message]);
  }

  /** Fails the calls in flight, and all later ones. */
  abandon(reason: LogLogError): void {
    this.#held.clear();
    this.channel.abandon(reason, this.isBound);
  }

  #hold(message: ToNode): void {
    const earlier = this.#held.get(message.call) ?? [];
    // The caller of a relayed call still waits for its reply.
    if (message.type === 'cancel' && earlier[0]?.type !== 'relay') this.#held.delete(message.call);
    else if (earlier.push(message) === 1) this.#held.set(message.call, earlier);
  }
}

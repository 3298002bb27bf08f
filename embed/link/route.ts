/** The calls of a process to one owner. They are held until that owner is known and ready. */
import { PortChannel } from '../../client/transport/port-channel.js';
import type { LogLogError } from '../../proto/errors.js';
import type { Sender, ToNode } from '../../proto/port.js';

export class Route implements Sender<ToNode> {
  readonly channel = new PortChannel(this);
  #link: Sender<ToNode> | undefined;
  /** Unsent messages, by call number. The callers bound their number by limiting their calls in flight. */
  readonly #held = new Map<number, ToNode[]>();

  get isBound(): boolean {
    return this.#link !== undefined;
  }

  bind(link: Sender<ToNode>): void {
    this.#link = link;
    for (const message of [...this.#held.values()].flat()) link.send(message);
    this.#held.clear();
  }

  send(message: ToNode, transferred?: ArrayBuffer): void {
    if (this.#link !== undefined) return this.#link.send(message, transferred);
    const earlier = this.#held.get(message.call) ?? [];
    // A cancelled call is dropped, unless it is a relayed call, whose caller still waits for the reply.
    if (message.type === 'cancel' && earlier[0]?.type !== 'relay') this.#held.delete(message.call);
    else if (earlier.push(message) === 1) this.#held.set(message.call, earlier);
  }

  failOverdue(reason: LogLogError): void {
    for (const call of this.channel.failOverdue(reason, this.isBound)) this.#held.delete(call);
  }

  /** Fails the calls in flight, and all later ones. */
  abandon(reason: LogLogError): void {
    this.#held.clear();
    this.channel.abandon(reason, this.isBound);
  }
}

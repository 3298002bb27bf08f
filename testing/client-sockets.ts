/** Name resolution and handshakes for simulated clients, with their faults. A name is also its own endpoint. */
import type { Dialler, DialStage } from '../client/connection/network.js';
import { unreachable } from '../proto/grpc.js';
import type { LinkEnds } from './client-link.js';
import type { SessionLinks } from './client-session.js';
import { ClientSession } from './client-session.js';
import type { ProcessClock } from './process-clock.js';

export class ClientSockets {
  readonly #isListening: (address: string) => boolean;
  readonly #linksOf: (ends: LinkEnds) => SessionLinks;
  readonly #sessions = new Set<ClientSession>();
  readonly #aliases = new Map<string, string>();
  readonly #stalls = new Map<string, DialStage>();

  constructor(
    isListening: (address: string) => boolean,
    linksOf: (ends: LinkEnds) => SessionLinks,
  ) {
    this.#isListening = isListening;
    this.#linksOf = linksOf;
  }

  dialler(client: string, clientClock: ProcessClock, name: string): Dialler {
    return {
      resolve: async () => [this.#aliases.get(name) ?? name],
      dial: async (address, signal, onStage) => {
        const stall = this.#stalls.get(address);
        if (stall !== undefined && stall !== 'identifying') {
          onStage(stall);
          return new Promise(() => undefined);
        }
        await new Promise<void>((resolve) => clientClock.soon(resolve));
        if (signal.aborted || !this.#isListening(address))
          throw unreachable(`connection to ${address} refused`);
        const socket = { isForgotten: stall !== undefined };
        const ends = { client, address, clientClock, socket, transferred: { bytes: 0 } };
        const session = new ClientSession(ends, this.#linksOf(ends));
        for (const other of this.#sessions) if (!other.isOpen) this.#sessions.delete(other);
        this.#sessions.add(session);
        signal.addEventListener('abort', () => session.destroy());
        return session;
      },
    };
  }

  /** The name resolves to another node's address until `heal`. Open sessions stay where they are. */
  misresolve(name: string, address: string): void {
    this.#aliases.set(name, address);
  }

  /** Dials that begin before `heal` never get past this stage. */
  stall(address: string, stage: Exclude<DialStage, 'resolving'>): void {
    this.#stalls.set(address, stage);
  }

  /** The open sessions drop everything permanently, and neither end is told, as when a NAT forgets them. */
  forget(address: string): void {
    for (const { ends } of this.#sessions)
      if (ends.address === address) ends.socket.isForgotten = true;
  }

  /** Tells the clients that their sessions have ended. */
  reset(isAffected: (ends: LinkEnds) => boolean): void {
    for (const session of [...this.#sessions]) {
      const { ends } = session;
      if (!isAffected(ends) || ends.socket.isForgotten) continue;
      this.#sessions.delete(session);
      ends.clientClock.deliver(() => session.close());
    }
  }

  heal(): void {
    this.#aliases.clear();
    this.#stalls.clear();
  }
}

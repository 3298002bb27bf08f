/**
 * Detects that the name of a silent node has a new IP address. grpc-js resolves a name again only after its connection or
 * its attempt to connect has failed, which takes minutes if the old address drops packets.
 *
 * Silence alone only causes a lookup, so a slow link or a pause of this process never costs a connection.
 */
import type { Clock } from '../../common/clock.js';
import type { ChannelSockets } from './channel-sockets.js';

const checkIntervalMs = 1000;

export interface MovedHostParts {
  readonly clock: Clock;
  readonly sockets: Pick<ChannelSockets, 'transferredBytes' | 'isConnectedTo'>;
  /** Returns the IP addresses of the name. */
  readonly resolve: () => Promise<string[]>;
  readonly reconnect: () => void;
}

export class MovedHost {
  readonly #parts: MovedHostParts;
  #checked = { atMs: -Infinity, bytes: -1 };
  #isResolving = false;
  /** Each answer causes at most one reconnect, because grpc-js cannot cancel an attempt to connect. */
  #lastAnswer = '';

  constructor(parts: MovedHostParts) {
    this.#parts = parts;
  }

  /** A call was given up without a reply. */
  onUnanswered(): void {
    const { clock, sockets } = this.#parts;
    const [atMs, before] = [clock.monotonicMs(), this.#checked];
    if (atMs - before.atMs < checkIntervalMs || this.#isResolving) return;
    this.#checked = { atMs, bytes: sockets.transferredBytes() };
    if (this.#checked.bytes === before.bytes) void this.#resolve();
  }

  async #resolve(): Promise<void> {
    const { sockets, resolve, reconnect } = this.#parts;
    this.#isResolving = true;
    const addresses = await resolve().catch((): string[] => []);
    this.#isResolving = false;
    const answer = addresses.toSorted().join();
    if (answer === '' || answer === this.#lastAnswer) return;
    if (sockets.transferredBytes() !== this.#checked.bytes) return;
    this.#lastAnswer = answer;
    if (!addresses.some((address) => sockets.isConnectedTo(address))) reconnect();
  }
}

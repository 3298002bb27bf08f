/**
 * Some reads first write a command, for example to learn whether something has expired. While the log has no disk space,
 * they must do without it.
 */
import type { Client } from '../client/client.js';
import type { Timer } from '../common/clock.js';

/** The client retries a write that is refused for disk space, so the leader is asked about one that takes this long. */
const checkMs = 250;

const statusTimeoutMs = 1000;

export class FullLog {
  readonly #client: Client;
  /** The writes that are known to be waiting for disk space. */
  #waiting = 0;
  #asking: Promise<boolean> | undefined;

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Resolves with undefined if the leader is read-only. The write then continues in the background until its own timeout,
   * and later calls start none meanwhile.
   */
  unlessFull<Result>(write: () => Promise<Result>): Promise<Result | undefined> {
    if (this.#waiting > 0) return Promise.resolve(undefined);
    const { clock } = this.#client.environment;
    return new Promise((resolve, reject) => {
      let state: 'writing' | 'waiting' | 'ended' = 'writing';
      const written = write();
      const check = async (): Promise<void> => {
        const isFull = await this.#isLeaderReadOnly();
        if (state === 'ended') return;
        if (!isFull) return void (timer = clock.after(checkMs, () => void check()));
        state = 'waiting';
        this.#waiting += 1;
        resolve(undefined);
      };
      let timer: Timer = clock.after(checkMs, () => void check());
      void written.then(resolve, reject).then(() => {
        if (state === 'waiting') this.#waiting -= 1;
        state = 'ended';
        timer.cancel();
      });
    });
  }

  /** Concurrent calls share a request. Never rejects. */
  #isLeaderReadOnly(): Promise<boolean> {
    this.#asking ??= this.#client
      .status({ timeoutMs: statusTimeoutMs })
      .then(
        ({ leader, nodes }) =>
          nodes.some((node) => node.id === leader && node.reachable && node.stalled !== undefined),
        () => false,
      )
      .finally(() => (this.#asking = undefined));
    return this.#asking;
  }
}

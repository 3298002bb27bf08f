/**
 * Some reads first write a command, for example to learn whether something has expired. While the log has no disk space,
 * they must do without it.
 */
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import type { Timer } from '../common/clock.js';
import type { LogInfo } from '../proto/logs.js';

/** The client retries a write that is refused for disk space, so the leader is asked about one that takes this long. */
const checkMs = 250;

const statusTimeoutMs = 1000;

/** A replica reports its problem only as text. */
const noSpace = /\b(ENOSPC|EDQUOT|disk space)\b/;

export class FullLog {
  readonly #client: Client;
  /** The writes that are known to be waiting for disk space. */
  #waiting = 0;
  #asking: Promise<boolean> | undefined;

  /** A client of the cluster stands for the reserved log. */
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
    this.#asking ??= isReadOnly(this.#client)
      .catch(() => false)
      .finally(() => (this.#asking = undefined));
    return this.#asking;
  }
}

/** Until the reserved log is served, its creation can wait for space in the default log's catalogue, or for its own files. */
async function isReadOnly(client: Client): Promise<boolean> {
  const limits = { timeoutMs: statusTimeoutMs };
  const internals = client[internal];
  let log = internals.view.isMachine ? client : internals.knownMachineClient();
  if (log === undefined) {
    const { machines } = await client.logs.list({ ...limits, linearizable: false });
    log = internals.knownMachineClient(machines);
    if (log === undefined && machines !== undefined && lacksSpace(machines)) return true;
  }
  const { leader, nodes } = await (log ?? client).status(limits);
  return nodes.some((node) => node.id === leader && node.reachable && node.stalled !== undefined);
}

/** Whether too many replicas lack disk space for the others to form a quorum. */
function lacksSpace({ replicas }: LogInfo): boolean {
  const full = replicas.filter(({ problem }) => problem !== undefined && noSpace.test(problem));
  return full.length > 0 && 2 * full.length >= replicas.length;
}

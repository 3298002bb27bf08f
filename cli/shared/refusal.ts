/** Notices that nothing listens at any address of a cluster, which `connect` would wait for. */
import { connect } from 'node:net';
import { splitAddress } from '../../common/parse/address.js';

/** A running node has usually answered by then, which saves the extra connection. */
const graceMs = 200;
/** An address that neither accepts nor refuses may be far away, or its host may be starting. */
const answerMsMax = 300;

export class RefusalWatch {
  readonly #controller = new AbortController();
  readonly #timer: NodeJS.Timeout;

  constructor(addresses: readonly string[]) {
    this.#timer = setTimeout(() => void this.#check(addresses), graceMs);
  }

  /** Aborted when every address refuses connections. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  async #check(addresses: readonly string[]): Promise<void> {
    const refusals = await Promise.all(addresses.map(isRefused));
    if (refusals.every((refused) => refused)) this.#controller.abort();
  }
}

function isRefused(address: string): Promise<boolean> {
  const target = splitAddress(address);
  if (target === undefined) return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect({ ...target, timeout: answerMsMax });
    const settle = (refused: boolean) => {
      socket.destroy();
      resolve(refused);
    };
    socket.once('connect', () => settle(false));
    socket.once('timeout', () => settle(false));
    socket.once('error', (error: NodeJS.ErrnoException) => settle(error.code === 'ECONNREFUSED'));
  });
}

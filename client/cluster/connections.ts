/** The connections of one log's view, by address, with the result of each one's last status request. */
import type { LogLogError } from '../../proto/errors.js';
import type { Connection, Transport } from '../transport/transport.js';

export class Connections {
  /** The addresses whose last status request has failed. */
  readonly failures = new Map<string, LogLogError>();
  readonly #transport: Transport;
  readonly #open = new Map<string, Connection>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  find(address: string | undefined): Connection | undefined {
    return address === undefined ? undefined : this.#open.get(address);
  }

  open(address: string): Connection {
    let connection = this.#open.get(address);
    if (connection === undefined) {
      connection = this.#transport.open(address);
      this.#open.set(address, connection);
    }
    return connection;
  }

  keepOnly(wanted: ReadonlySet<string>): void {
    for (const [address, connection] of this.#open) {
      if (wanted.has(address)) continue;
      connection.close();
      this.#open.delete(address);
      this.failures.delete(address);
    }
  }

  /** The failures remain, for the messages of calls that end with the client. */
  close(): void {
    for (const connection of this.#open.values()) connection.close();
    this.#open.clear();
  }
}

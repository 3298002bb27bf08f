/** Speaks to the console as its page does. */
import { once } from 'node:events';
import type { Test } from 'tap';
import type { ClientOptions } from 'ws';
import { WebSocket } from 'ws';
import type {
  InputOf,
  QueryName,
  ResultOf,
  ToPage,
} from '../../console/backend/console-messages.js';
import { until } from '../support/embedded-cluster.js';

export class ConsoleSocket {
  /** Everything that the server has sent. */
  transcript = '';
  readonly #socket: WebSocket;
  readonly #unread: ToPage[] = [];
  #lastId = 0;

  static async open(
    t: Test,
    url: string,
    { token, ...options }: ClientOptions & { token?: string } = {},
  ): Promise<ConsoleSocket> {
    const socket = new WebSocket(`${url}socket`, { origin: new URL(url).origin, ...options });
    const opened = new ConsoleSocket(socket);
    await once(socket, 'open');
    t.teardown(() => socket.terminate());
    opened.send({ type: 'hello', token });
    await opened.receive();
    return opened;
  }

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (data: Buffer) => {
      this.transcript += data.toString();
      const message = JSON.parse(data.toString()) as ToPage;
      if (message.type !== 'heartbeat' && message.type !== 'overdue') this.#unread.push(message);
    });
  }

  send(message: unknown): void {
    this.#socket.send(JSON.stringify(message));
  }

  /** Opens a query and returns its id. */
  start<Name extends QueryName>(name: Name, input: InputOf<Name>): number {
    this.send({ type: 'open', id: ++this.#lastId, name, input });
    return this.#lastId;
  }

  /** The next result of a query, or without `id` the next message about the connection. Throws a failure. */
  async receive(id?: number): Promise<unknown> {
    const isWanted = (message: ToPage): boolean => !('id' in message) || message.id === id;
    await until('a console message', () => this.#unread.some(isWanted));
    const [message] = this.#unread.splice(this.#unread.findIndex(isWanted), 1);
    if (message !== undefined && 'failure' in message)
      throw Object.assign(new Error(), message.failure);
    return message?.type === 'result' ? message.result : message;
  }

  /** The first result of a query. */
  async ask<Name extends QueryName>(name: Name, input: InputOf<Name>): Promise<ResultOf<Name>> {
    const id = this.start(name, input);
    const result = await this.receive(id);
    this.send({ type: 'cancel', id });
    return result as ResultOf<Name>;
  }
}

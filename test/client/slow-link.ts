/** A client's outgoing link in virtual time: the bodies of all its streams queue for it. */
import type { Transport } from '../../client/transport/transport.js';
import type { Clock } from '../../common/clock.js';
import type { UploadStream } from '../../proto/service.js';
import { forwardUnary } from '../../proto/methods.js';
import type { UnaryApi } from '../../proto/methods.js';

export class SlowLink {
  bytesPerMs: number;
  readonly #clock: Clock;
  #freeAtMs = 0;

  constructor(clock: Clock, bytesPerMs: number) {
    this.#clock = clock;
    this.bytesPerMs = bytesPerMs;
  }

  before(transport: Transport): Transport {
    return {
      open: (address) => {
        const connection = transport.open(address);
        const { service } = connection;
        const unary: UnaryApi = service;
        return {
          service: {
            ...forwardUnary((name, request, signal) => unary[name](request, signal)),
            tail: (request, handlers) => service.tail(request, handlers),
            write: (hello, handlers) => this.#queued(service.write(hello, handlers)),
            stage: (hello, handlers) => this.#queued(service.stage(hello, handlers)),
          },
          close: () => connection.close(),
        };
      },
    };
  }

  #queued<Message extends { readonly body: Buffer }>(
    stream: UploadStream<Message>,
  ): UploadStream<Message> {
    let isClosed = false;
    return {
      send: (message) => {
        const nowMs = this.#clock.monotonicMs();
        this.#freeAtMs = Math.max(nowMs, this.#freeAtMs) + message.body.length / this.bytesPerMs;
        this.#clock.after(this.#freeAtMs - nowMs, () => {
          if (!isClosed) stream.send(message);
        });
        return true;
      },
      finish: () => stream.finish(),
      close: () => {
        isClosed = true;
        stream.close();
      },
    };
  }
}

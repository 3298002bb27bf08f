/** Links within one process. */
import type { MessagePort } from 'node:worker_threads';
import { afterEvent } from '../../common/system.js';
import { transferable } from '../../proto/port.js';
import type { Link } from './link.js';

/** A shorter payload crosses threads as a string, which costs a fraction of transferring a buffer. */
const textBytesMax = 16 * 2 ** 10;

/** The other thread then begins with these while this one produces more. */
const postedMax = 8;

interface Carrier {
  message?: unknown;
}

/** To another thread. The messages of one event and its promises are posted together, so concurrent reads share a barrier. */
export function portLink<Sent extends object, Received extends object>(
  port: MessagePort,
): Link<Sent, Received> {
  let onClosed: (() => void) | undefined;
  let isClosed = false;
  let pending: { messages: Carrier[]; buffers: ArrayBuffer[] } | undefined;
  const post = (): void => {
    if (pending !== undefined) port.postMessage(pending.messages, pending.buffers);
    pending = undefined;
  };
  port.once('close', () => {
    isClosed = true;
    onClosed?.();
  });
  return {
    send(messages, transferred = []) {
      if (pending === undefined) afterEvent(post);
      pending ??= { messages: [], buffers: [] };
      for (const message of messages) pending.messages.push(packed(message, pending.buffers));
      for (const buffer of transferred) pending.buffers.push(buffer);
      if (pending.messages.length >= postedMax) post();
    },
    listen(onMessage, onClose) {
      if (isClosed) return onClose();
      onClosed = onClose;
      port.on('message', (messages: readonly (Received & Carrier)[]) => {
        for (const each of messages) {
          if (typeof each.message === 'string') each.message = Buffer.from(each.message, 'latin1');
          onMessage(each);
        }
      });
    },
    close() {
      post();
      port.close();
    },
  };
}

/** Only the payload of a relayed call or its reply is a Buffer, and its sender has given it up. */
function packed(carrier: Carrier, buffers: ArrayBuffer[]): Carrier {
  const { message } = carrier;
  if (!Buffer.isBuffer(message)) return carrier;
  if (message.length <= textBytesMax) return { ...carrier, message: message.toString('latin1') };
  const bytes = message.length === message.buffer.byteLength ? message : transferable(message);
  buffers.push(bytes.buffer as ArrayBuffer);
  return { ...carrier, message: bytes };
}

/** Both ends of a link within one thread. `defer` runs a delivery later, and keeps the order. */
export function linkPair<One, Other>(
  defer: (run: () => void) => void,
): [Link<One, Other>, Link<Other, One>] {
  const [ones, others] = [new Inbox<One>(defer), new Inbox<Other>(defer)];
  const end = <Sent, Received>(to: Inbox<Sent>, own: Inbox<Received>): Link<Sent, Received> => ({
    send: (messages) => to.add(messages),
    listen: (onMessage, onClose) => own.listen(onMessage, onClose),
    close: () => [to, own].forEach((inbox) => inbox.close()),
  });
  return [end(ones, others), end(others, ones)];
}

class Inbox<Message> {
  readonly #defer: (run: () => void) => void;
  readonly #messages: Message[] = [];
  #listener: { onMessage(message: Message): void; onClose(): void } | undefined;
  #isClosed = false;

  constructor(defer: (run: () => void) => void) {
    this.#defer = defer;
  }

  add(messages: readonly Message[]): void {
    if (this.#isClosed) return;
    if (this.#messages.length === 0) this.#defer(this.#deliver);
    for (const message of messages) this.#messages.push(message);
  }

  listen(onMessage: (message: Message) => void, onClose: () => void): void {
    this.#listener = { onMessage, onClose };
    this.#defer(this.#deliver);
  }

  close(): void {
    this.#isClosed = true;
    this.#defer(this.#deliver);
  }

  readonly #deliver = (): void => {
    const listener = this.#listener;
    if (listener === undefined) return;
    for (const message of this.#messages.splice(0)) listener.onMessage(message);
    if (!this.#isClosed) return;
    this.#listener = undefined;
    listener.onClose();
  };
}

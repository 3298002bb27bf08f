/** Links within one process. */
import type { MessagePort } from 'node:worker_threads';
import { afterEvent } from '../../common/system.js';
import { transferable } from '../../proto/port.js';
import type { Link } from './link.js';

/** A shorter payload crosses threads as a string, which costs a fraction of transferring a buffer. */
const textBytesMax = 16 * 2 ** 10;

/** New calls are posted in batches of this size, so that the other thread works on them while this one produces more. */
const callsPerPost = 8;

interface Carrier {
  type?: string;
  message?: unknown;
}

/**
 * A link to another thread. Each post may wake that thread, so the messages of one event and its promises are posted
 * together. Concurrent reads then also share a read barrier.
 */
export function portLink<Sent extends Carrier, Received extends object>(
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
    send(message, transferred) {
      if (pending === undefined) afterEvent(post);
      pending ??= { messages: [], buffers: [] };
      pending.messages.push(packed(message, pending.buffers));
      if (transferred !== undefined) pending.buffers.push(transferred);
      const isNewCall = message.type === 'relay' || message.type === 'open';
      if (isNewCall && pending.messages.length >= callsPerPost) post();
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

/** Prepares the payload of a relayed call or of its reply. Only those are Buffers, and their sender does not use them again. */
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
    send: (message) => to.add(message),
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

  add(message: Message): void {
    if (!this.#isClosed && this.#messages.push(message) === 1) this.#defer(this.#deliver);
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

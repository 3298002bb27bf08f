/** Makes calls over a link to another thread, or to the process that owns the data directory. See port-server.ts. */
import { Metadata } from '@grpc/grpc-js/build/src/metadata.js';
import type { LogLogError, Outcome } from '../../proto/errors.js';
import { withOutcome } from '../../proto/errors.js';
import { errorFromGrpc } from '../../proto/grpc.js';
import type { LocalCall } from '../../proto/local-relay.js';
import type { NodeMethod } from '../../proto/methods.js';
import type { FromNode, PortStatus, Sender, ToNode } from '../../proto/port.js';
import { asBuffer, transferable } from '../../proto/port.js';
import { reasonOf } from '../../common/call-scope.js';
import type { Channel, MessageStream, StreamHandlers } from './remote-service.js';
import { portReplies } from '../../proto/buffer-owners.js';

interface Call {
  received(message: FromNode): void;
  /** The outcome of a request that was sent and gets no reply. */
  readonly outcome: Outcome;
  readonly isRelayed?: true;
  readonly deadline?: LocalCall['deadline'];
  end(error: LogLogError): void;
}

export class PortChannel implements Channel {
  readonly #link: Sender<ToNode>;
  readonly #calls = new Map<number, Call>();
  readonly #step: 1 | -1;
  #lastCall = 0;
  /** The error of all further calls, once the other side has ended. */
  #gone: LogLogError | null = null;

  /** If both sides of a link make calls, one of them passes a `step` of -1, so that their call numbers differ. */
  constructor(link: Sender<ToNode>, step: 1 | -1 = 1) {
    this.#link = link;
    this.#step = step;
  }

  receive(message: FromNode): void {
    this.#calls.get(message.call)?.received(message);
  }

  /** Fails the calls in flight and all later ones, because the other side has ended. */
  abandon(reason: LogLogError, wereSent = true): void {
    this.#gone = reason;
    for (const call of this.#calls.values())
      call.end(withOutcome(reason, wereSent ? call.outcome : 'none'));
  }

  /** Returns the numbers of the calls that it has failed. */
  failOverdue(reason: LogLogError, wereSent: boolean): number[] {
    const overdue = [...this.#calls].filter(([, { deadline }]) => deadline?.isOverdue === true);
    for (const [, call] of overdue) call.end(withOutcome(reason, wereSent ? call.outcome : 'none'));
    return overdue.map(([number]) => number);
  }

  /** The other side has not executed the relayed calls in flight, and will not execute later ones. */
  withdrawRelays(reason: LogLogError): void {
    this.#gone = reason;
    for (const call of this.#calls.values())
      if (call.isRelayed === true) call.end(withOutcome(reason, 'none'));
  }

  /** See `LocalRelay.call`. */
  relay(
    { service, log, right, payload, deadline }: LocalCall,
    signal?: AbortSignal,
  ): Promise<Buffer> {
    if (this.#gone !== null) return Promise.reject(this.#gone);
    const call = (this.#lastCall += this.#step);
    const cancel = (): void => this.#link.send({ call, type: 'cancel' });
    return new Promise((resolve, reject) => {
      const forget = (): void => {
        this.#calls.delete(call);
        signal?.removeEventListener('abort', cancel);
      };
      const outcome = right === 'append' ? 'unknown' : 'none';
      const end = (error?: LogLogError): void => {
        forget();
        reject(error);
      };
      const received = (reply: FromNode): void => {
        if (reply.type === 'end') return end(errorOf(reply.status, outcome));
        forget();
        if (reply.type === 'message') resolve(asBuffer(reply.message));
      };
      this.#calls.set(call, { outcome, isRelayed: true, deadline, end, received });
      const canCancel = signal !== undefined;
      this.#link.send({ call, type: 'relay', service, log, right, canCancel, message: payload });
      if (signal?.aborted === true) cancel();
      else signal?.addEventListener('abort', cancel, { once: true });
    });
  }

  call<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    request: Request,
    signal: AbortSignal,
    address?: string,
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(reasonOf(signal));
      const cancel = () => stream.close();
      const onClose = (error?: LogLogError): void => {
        signal.removeEventListener('abort', cancel);
        reject(signal.aborted ? reasonOf(signal) : error);
      };
      const stream = this.open(method, { onClose }, address);
      stream.onMessage(resolve);
      stream.write(request);
      signal.addEventListener('abort', cancel, { once: true });
    });
  }

  open<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    handlers: StreamHandlers,
    address?: string,
  ): MessageStream<Request, Reply> {
    const call = (this.#lastCall += this.#step);
    const stream = new PortStream(this.#link, call, method, address, (error) => {
      this.#calls.delete(call);
      handlers.onClose(error);
    });
    this.#calls.set(call, stream);
    const gone = this.#gone;
    if (gone !== null) queueMicrotask(() => stream.end(gone));
    return stream;
  }
}

class PortStream<Request, Reply> implements MessageStream<Request, Reply>, Call {
  readonly #link: Sender<ToNode>;
  readonly #call: number;
  readonly #method: NodeMethod<Request, Reply>;
  readonly #address: string | undefined;
  readonly outcome: Outcome;
  readonly #onClose: (error?: LogLogError) => void;
  #onMessage: (reply: Reply) => void = () => undefined;
  /** The `onSent` callbacks of the messages that the node has not yet reported as handled. */
  readonly #untaken: (() => void)[] = [];
  #isOpen = false;
  isClosed = false;

  constructor(
    link: Sender<ToNode>,
    call: number,
    method: NodeMethod<Request, Reply>,
    address: string | undefined,
    onClose: (error?: LogLogError) => void,
  ) {
    this.#link = link;
    this.#call = call;
    this.#method = method;
    this.#address = address;
    this.outcome = method.outcome;
    this.#onClose = onClose;
  }

  onMessage(run: (reply: Reply) => void): void {
    this.#onMessage = run;
  }

  write(request: Request, onSent: () => void = () => undefined): void {
    if (this.isClosed) return;
    const { path, requestSerialize } = this.#method;
    const message = transferable(requestSerialize(request));
    const call = this.#call;
    if (this.#isOpen) {
      this.#untaken.push(onSent);
      this.#link.send({ call, type: 'message', message }, message.buffer);
    } else {
      this.#isOpen = true;
      this.#link.send(
        { call, type: 'open', path, address: this.#address, message },
        message.buffer,
      );
    }
  }

  finish(): void {
    if (!this.isClosed) this.#link.send({ call: this.#call, type: 'finish' });
  }

  close(): void {
    if (this.isClosed) return;
    this.#link.send({ call: this.#call, type: 'cancel' });
    queueMicrotask(() => this.end());
  }

  received(message: FromNode): void {
    switch (message.type) {
      case 'message':
        this.#onMessage(this.#method.responseDeserialize(portReplies.receive(message.message)));
        break;
      case 'taken':
        for (const onSent of this.#untaken.splice(0, message.count)) onSent();
        break;
      case 'end':
        this.end(errorOf(message.status, this.outcome));
    }
  }

  end(error?: LogLogError): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#onClose(error);
  }
}

function errorOf(
  { code, details, trailers }: PortStatus,
  outcome: Outcome,
): LogLogError | undefined {
  if (code === 0) return undefined;
  const metadata = Metadata.fromHttp2Headers(
    trailers as Parameters<typeof Metadata.fromHttp2Headers>[0],
  );
  return errorFromGrpc(Object.assign(new Error(details), { code, details, metadata }), outcome);
}

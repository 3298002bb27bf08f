/** A node that is reached by messages: the calls of NodeApi as messages of loglog.proto. */
import type { UploadRequest } from '../../proto/client-codec.js';
import type { LogLogError } from '../../proto/errors.js';
import type { NodeApi, NodeMethod } from '../../proto/methods.js';
import { forwardUnary, loglogMethods, unaryMethods } from '../../proto/methods.js';
import type {
  TailHandlers,
  TailRequest,
  TailStream,
  UploadHandlers,
  UploadStream,
} from '../../proto/service.js';

/** Unsent bytes per stream, beyond which it asks its caller to wait; gRPC itself has no limit. */
const bytesUnsentMax = 2 ** 20;

/** A stream of messages in both directions. It reports nothing any more after it has closed. */
export interface MessageStream<Request, Reply> {
  readonly isClosed: boolean;
  /** Sets the one function that gets the replies. */
  onMessage(run: (reply: Reply) => void): void;
  /** `onSent`: the connection has taken the message. */
  write(message: Request, onSent?: () => void): void;
  /** The node closes the stream when it has answered everything. */
  finish(): void;
  close(): void;
}

export interface StreamHandlers {
  onClose(error?: LogLogError): void;
}

/** Carries messages to a node. */
export interface Channel {
  /** One request, one reply. */
  call<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    request: Request,
    signal: AbortSignal,
  ): Promise<Reply>;
  open<Request, Reply>(
    method: NodeMethod<Request, Reply>,
    handlers: StreamHandlers,
  ): MessageStream<Request, Reply>;
}

export function remoteService(channel: Channel): NodeApi {
  return {
    ...forwardUnary((name, request, signal) => channel.call(unaryMethods[name], request, signal)),
    write: (hello, handlers) => upload(channel, loglogMethods.write, hello, handlers),
    stage: (hello, handlers) => upload(channel, loglogMethods.stage, hello, handlers),
    tail: (request, handlers) => tail(channel, request, handlers),
  };
}

function tail(channel: Channel, request: TailRequest, handlers: TailHandlers): TailStream {
  const stream = channel.open(loglogMethods.tail, handlers);
  stream.onMessage((page) => handlers.onPage(page));
  stream.write({ type: 'start', request });
  return {
    credit: (pages) => stream.write({ type: 'credits', pages }),
    finish: () => stream.finish(),
    close: () => stream.close(),
  };
}

function upload<Hello, Message extends { readonly body: Buffer }, Reply>(
  channel: Channel,
  method: NodeMethod<UploadRequest<Hello, Message>, Reply>,
  hello: Hello,
  handlers: UploadHandlers<Reply>,
): UploadStream<Message> {
  const stream = channel.open(method, handlers);
  stream.onMessage((reply) => handlers.onReply(reply));
  stream.write({ type: 'hello', hello });
  let bytesUnsent = 0;
  return {
    send(message) {
      const { length } = message.body;
      bytesUnsent += length;
      stream.write({ type: 'message', message }, () => {
        const wasFull = bytesUnsent > bytesUnsentMax;
        bytesUnsent -= length;
        if (wasFull && bytesUnsent <= bytesUnsentMax && !stream.isClosed) handlers.onDrain();
      });
      return bytesUnsent <= bytesUnsentMax;
    },
    finish: () => stream.finish(),
    close: () => stream.close(),
  };
}

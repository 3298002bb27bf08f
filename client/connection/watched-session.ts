/** Makes calls on a session, and measures for how long the session has been silent while it owed a reply. */
import { untilAborted } from '../../common/call-scope.js';
import type { ReplyOf, RequestOf, UnaryApi, UnaryName } from '../../proto/methods.js';
import type {
  TailHandlers,
  TailRequest,
  TailStream,
  UploadHandlers,
  UploadStream,
} from '../../proto/service.js';
import { attemptMs, largeUploadBytes, stallMsMax } from '../timing.js';
import type { Winner } from './dial-race.js';
import type { Session } from './network.js';

export class WatchedSession {
  readonly session: Session;
  readonly endpoint: string;
  readonly firstReply: Winner['reply'];
  silentMs = 0;
  /** Set after a long silence, until a ping returns. Arriving bytes prove one direction, while TCP may back off in the other. */
  isSuspect = false;
  readonly #openedMs: number;
  /** Unary calls and tails in progress. */
  #awaited = 0;
  /** Open upload streams. An idle one awaits nothing. */
  #uploads = 0;
  /** Whether something was sent after the last reply, even if its caller has given up. */
  #isUnanswered = false;
  #ping: Promise<boolean> | undefined;
  #isSubscribed = false;
  #checkedBytes: number;

  constructor({ session, endpoint, reply }: Winner, openedMs: number) {
    this.#openedMs = openedMs;
    this.session = session;
    this.endpoint = endpoint;
    this.firstReply = reply;
    this.#checkedBytes = session.transferredBytes();
  }

  get isAwaited(): boolean {
    return this.#awaited > 0;
  }

  get hasCalls(): boolean {
    return this.#awaited + this.#uploads > 0;
  }

  /** Some proxies hide the progress of a large upload, which then silences every session soon after it has opened. */
  mayHideUpload(nowMs: number): boolean {
    const workedMs = nowMs - this.#openedMs - this.silentMs;
    return workedMs < stallMsMax && this.session.unconfirmedBytes >= largeUploadBytes;
  }

  /** Returns whether further ticks are needed. */
  tick(elapsedMs: number): boolean {
    const { session } = this;
    const bytes = session.transferredBytes();
    // A session that has ended cannot be pinged, so its idle streams must not outlast a silence.
    const owesReply = this.isAwaited || this.#isUnanswered || !session.isOpen;
    this.silentMs = owesReply && bytes === this.#checkedBytes ? this.silentMs + elapsedMs : 0;
    this.#checkedBytes = bytes;
    if (this.silentMs >= attemptMs) void this.#sharedPing();
    return session.tick?.() === true || owesReply;
  }

  /** Returns the node's last announcement. The first call subscribes to them, which takes a ping. */
  announcedDigest(): number | undefined {
    if (!this.#isSubscribed) void this.#sharedPing();
    this.#isSubscribed = true;
    return this.session.statusDigest;
  }

  ping(signal: AbortSignal): Promise<boolean> {
    return this.#await(untilAborted(this.#sharedPing(), signal));
  }

  call<Name extends UnaryName>(
    name: Name,
    request: RequestOf<Name>,
    signal: AbortSignal,
  ): Promise<ReplyOf<Name>> {
    const service: UnaryApi = this.session.service;
    return this.#await(service[name](request, signal));
  }

  tail(request: TailRequest, handlers: TailHandlers): TailStream {
    this.#awaited += 1;
    return this.session.service.tail(request, {
      onPage: (page) => handlers.onPage(page),
      onClose: (error) => {
        this.#awaited -= 1;
        handlers.onClose(error);
      },
    });
  }

  upload<Message, Reply>(
    open: (handlers: UploadHandlers<Reply>) => UploadStream<Message>,
    handlers: UploadHandlers<Reply>,
    onSend: () => void,
  ): UploadStream<Message> {
    this.#uploads += 1;
    this.#isUnanswered = true;
    const stream = open({
      onReply: (reply) => {
        this.#noteReply();
        handlers.onReply(reply);
      },
      onDrain: () => handlers.onDrain(),
      onClose: (error) => {
        this.#uploads -= 1;
        handlers.onClose(error);
      },
    });
    return {
      send: (message) => {
        this.#isUnanswered = true;
        onSend();
        return stream.send(message);
      },
      finish: () => stream.finish(),
      close: () => stream.close(),
    };
  }

  #sharedPing(): Promise<boolean> {
    return (this.#ping ??= this.session.ping().then((isAnswered) => {
      this.#ping = undefined;
      if (!isAnswered) return false;
      this.isSuspect = false;
      this.#noteReply();
      return true;
    }));
  }

  #await<Reply>(reply: Promise<Reply>): Promise<Reply> {
    this.#awaited += 1;
    this.#isUnanswered = true;
    reply.then(this.#onResolved, this.#onRejected);
    return reply;
  }

  readonly #onResolved = (): void => {
    this.#awaited -= 1;
    this.#noteReply();
  };

  readonly #onRejected = (): void => {
    this.#awaited -= 1;
  };

  #noteReply(): void {
    this.#isUnanswered = false;
    this.silentMs = 0;
  }
}

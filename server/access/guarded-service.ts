/** A node's service for one client: each call needs its right, and stays within the client's limits. */
import type { Caller } from '../../common/caller.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import type {
  AppendReply,
  AppendRequest,
  LogLogService,
  MakeRoom,
  Page,
  ReadRequest,
  StagedBody,
  StageHello,
  StageReply,
  TailHandlers,
  TailRequest,
  TailStream,
  UploadHandlers,
  UploadStream,
  WriteBatch,
  WriteHello,
  WriteReply,
} from '../../proto/service.js';
import type { Access } from './access.js';
import type { Visitor } from './visitor.js';

/** For each caller, the service with the rights and limits of that client. */
export function guard(
  service: LogLogService,
  access: Access,
): (caller: Caller) => LogLogService | Promise<LogLogService> {
  return (caller) => {
    const visitor = access.identify(caller);
    return visitor instanceof Promise
      ? visitor.then((found) => new GuardedService(service, found))
      : new GuardedService(service, visitor);
  };
}

class GuardedService implements LogLogService {
  readonly #service: LogLogService;
  readonly #visitor: Visitor;

  constructor(service: LogLogService, visitor: Visitor) {
    this.#service = service;
    this.#visitor = visitor;
  }

  async append(request: AppendRequest, signal: AbortSignal): Promise<AppendReply> {
    const { rules, usage } = this.#visitor.demand('append', 'append');
    const { waitMs } = usage;
    if (waitMs > 0) {
      const message = `client ${rules.name} has exceeded its rate limit in the access file; retry in ${Math.ceil(waitMs)} ms`;
      throw new LogLogError('RESOURCE_EXHAUSTED', message);
    }
    const bytes = request.entries.reduce((sum, { length }) => sum + length, 0);
    usage.appended(bytes, rules.limits);
    return this.#service.append(request, signal);
  }

  write(hello: WriteHello, handlers: UploadHandlers<WriteReply>): UploadStream<WriteBatch> {
    return this.#upload('write', handlers, (own) => this.#service.write(hello, own));
  }

  stage(hello: StageHello, handlers: UploadHandlers<StageReply>): UploadStream<StagedBody> {
    return this.#upload('stage', handlers, (own) => this.#service.stage(hello, own));
  }

  async read(request: ReadRequest, signal: AbortSignal, makeRoom?: MakeRoom): Promise<Page> {
    const { usage } = this.#visitor.demand('read', 'read');
    const { waitMs } = usage;
    if (waitMs > 0)
      await new Promise<void>((resolve) => this.#visitor.clock.after(waitMs, resolve));
    const page = await this.#service.read(request, signal, makeRoom);
    // The right may have gone while the call waited for entries.
    const { rules } = this.#visitor.demand('read', 'read');
    usage.transferred(page.batches.length, rules.limits);
    return page;
  }

  tail(request: TailRequest, handlers: TailHandlers): TailStream {
    const { rules, usage, onClose } = this.#visitor.demandStream('tail', 'read', (error) => {
      handlers.onClose(error);
      stream.close();
    });
    const stream = this.#service.tail(request, {
      makeRoom: () => handlers.makeRoom?.(),
      onPage(page) {
        usage.transferred(page.batches.length, rules.limits);
        handlers.onPage(page);
      },
      onClose(error) {
        onClose();
        handlers.onClose(error);
      },
    });
    return {
      credit: (pages) => {
        if (usage.waitMs === 0) stream.credit(pages);
        else this.#visitor.clock.after(usage.waitMs, () => stream.credit(pages));
      },
      finish: () => stream.finish(),
      close: () => stream.close(),
    };
  }

  async end(...request: Parameters<LogLogService['end']>): ReturnType<LogLogService['end']> {
    this.#visitor.demand('end');
    return this.#service.end(...request);
  }

  async status(
    ...request: Parameters<LogLogService['status']>
  ): ReturnType<LogLogService['status']> {
    this.#visitor.demand('status');
    return this.#service.status(...request);
  }

  async readBase(
    ...request: Parameters<LogLogService['readBase']>
  ): ReturnType<LogLogService['readBase']> {
    this.#visitor.demand('readBase', 'read');
    return this.#service.readBase(...request);
  }

  async readCursors(
    ...request: Parameters<LogLogService['readCursors']>
  ): ReturnType<LogLogService['readCursors']> {
    this.#visitor.demand('readCursors', 'read');
    return this.#service.readCursors(...request);
  }

  async saveCursor(
    ...request: Parameters<LogLogService['saveCursor']>
  ): ReturnType<LogLogService['saveCursor']> {
    this.#visitor.demand('saveCursor', 'read');
    return this.#service.saveCursor(...request);
  }

  async trim(...request: Parameters<LogLogService['trim']>): ReturnType<LogLogService['trim']> {
    this.#visitor.demand('trim', 'admin', request[0]);
    return this.#service.trim(...request);
  }

  async transfer(
    ...request: Parameters<LogLogService['transfer']>
  ): ReturnType<LogLogService['transfer']> {
    this.#visitor.demand('transfer', 'admin', request[0]);
    return this.#service.transfer(...request);
  }

  async changeMembers(
    ...request: Parameters<LogLogService['changeMembers']>
  ): ReturnType<LogLogService['changeMembers']> {
    this.#visitor.demand('changeMembers', 'admin', request[0]);
    return this.#service.changeMembers(...request);
  }

  #upload<Message extends { readonly body: Buffer }, Reply>(
    call: 'write' | 'stage',
    handlers: UploadHandlers<Reply>,
    open: (handlers: UploadHandlers<Reply>) => UploadStream<Message>,
  ): UploadStream<Message> {
    const { rules, usage, onClose } = this.#visitor.demandStream(call, 'append', (error) => {
      // Batches without an answer may be in the log, or get there.
      handlers.onClose(withOutcome(error, 'unknown'));
      stream.close();
    });
    let isFull = false;
    let isPaused = false;
    const goOn = () => {
      if (!isFull && !isPaused) handlers.onDrain();
    };
    const stream = open({
      onReply: (reply) => handlers.onReply(reply),
      onDrain() {
        isFull = false;
        goOn();
      },
      onClose(error) {
        onClose();
        handlers.onClose(error);
      },
    });
    return {
      send: (message) => {
        isFull = !stream.send(message);
        usage.appended(message.body.length, rules.limits);
        if (usage.waitMs > 0 && !isPaused) {
          isPaused = true;
          this.#visitor.clock.after(usage.waitMs, () => {
            isPaused = false;
            goOn();
          });
        }
        return !isFull && !isPaused;
      },
      finish: () => stream.finish(),
      close: () => stream.close(),
    };
  }
}

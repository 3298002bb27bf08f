/** A node's service for one client: each call needs its right, and stays within the client's limits. */
import type { Caller } from '../../common/caller.js';
import { isProtected, isTombstoneName, tombstoneOf } from '../../proto/protective-cursors.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import type { LogNames } from '../../proto/logs.js';
import type { NodeApi, ReplyOf, RequestOf, UnaryApi, UnaryName } from '../../proto/methods.js';
import { forwardUnary, loglogMethods } from '../../proto/methods.js';
import { isErasureService } from '../../proto/erasure.js';
import type { RelayReply, RelayRequest } from '../../proto/relay.js';
import type {
  AppendManyReply,
  AppendManyRequest,
  AppendReply,
  KeyedAppend,
  AppendRequest,
  WaitForCapacity,
  Page,
  ReadRequest,
  SaveCursorRequest,
  TailHandlers,
  TailRequest,
  TailStream,
  UploadHandlers,
  UploadStream,
} from '../../proto/service.js';
import type { Access } from './access.js';
import { permissionName, coversLog, defaultLog, everyLog } from './client-rules.js';
import { guardCatalogue } from './guarded-catalogue.js';
import type { Allowed, Principal } from './principal.js';

interface Addressed {
  readonly clusterId?: string;
}

/** For each caller, the service with the rights and limits of that client. */
export function guard(
  service: NodeApi & LogNames,
  access: Access,
): (caller: Caller) => NodeApi | Promise<NodeApi> {
  const guarded = new WeakMap<Principal, NodeApi>();
  const apiOf = (principal: Principal): NodeApi => {
    const api = guarded.get(principal) ?? new GuardedService(service, principal).api;
    guarded.set(principal, api);
    return api;
  };
  return (caller) => {
    const principal = access.identify(caller);
    return principal instanceof Promise ? principal.then(apiOf) : apiOf(principal);
  };
}

class GuardedService {
  readonly api: NodeApi;
  readonly #service: NodeApi & LogNames;
  readonly #principal: Principal;

  constructor(service: NodeApi & LogNames, principal: Principal) {
    this.#service = service;
    this.#principal = principal;
    this.api = {
      ...forwardUnary((name, request, signal) => this.#unary(name, request, signal)),
      // These calls need more than the permission in the method table.
      ...guardCatalogue(service, principal),
      relay: (request, signal, waitForCapacity) => this.#relay(request, signal, waitForCapacity),
      append: (request, signal) => this.#append(request, signal),
      appendMany: (request, signal) => this.#appendMany(request, signal),
      read: (request, signal, waitForCapacity) => this.#read(request, signal, waitForCapacity),
      saveCursor: (request, signal) => this.#saveCursor(request, signal),
      readCursors: (request, signal) => this.#readCursors(request, signal),
      tail: (request, handlers) => this.#tail(request, handlers),
      write: (hello, handlers) =>
        this.#upload('write', hello, handlers, (own) => this.#service.write(hello, own)),
      stage: (hello, handlers) =>
        this.#upload('stage', hello, handlers, (own) => this.#service.stage(hello, own)),
    };
  }

  async #append(request: AppendRequest, signal: AbortSignal): Promise<AppendReply> {
    const { rules, usage } = this.#demand('append', request);
    usage.checkRate(rules);
    usage.appended(bytesOf(request.entries), rules.limits);
    return this.#service.append(request, signal);
  }

  /** Appends beyond a rate limit get no result. */
  async #appendMany(request: AppendManyRequest, signal: AbortSignal): Promise<AppendManyReply> {
    const { rules, usage } = this.#demand('appendMany', request);
    usage.checkRate(rules);
    const appends: KeyedAppend[] = [];
    for (const append of request.appends) {
      if (usage.waitMs > 0) break;
      usage.appended(bytesOf(append.entries), rules.limits);
      appends.push(append);
    }
    return this.#service.appendMany({ ...request, appends }, signal);
  }

  async #read(
    request: ReadRequest,
    signal: AbortSignal,
    waitForCapacity?: WaitForCapacity,
  ): Promise<Page> {
    const { usage } = this.#demand('read', request);
    const { waitMs } = usage;
    if (waitMs > 0)
      await new Promise<void>((resolve) => this.#principal.clock.after(waitMs, resolve));
    const page = await this.#service.read(request, signal, waitForCapacity);
    // The right may have gone while the call waited for entries.
    const { rules } = this.#demand('read', request);
    usage.transferred(page.batches.length, rules.limits);
    return page;
  }

  /** A client that may trim must see the cursors that a trim would pass. */
  async #readCursors(
    request: RequestOf<'readCursors'>,
    signal: AbortSignal,
  ): Promise<ReplyOf<'readCursors'>> {
    const { rules } = this.#principal.demand('readCursors');
    const log = this.#logOf('readCursors', request);
    const mayRead = rules.rights.has('read') && coversLog(rules, 'read', log);
    this.#principal.demand(
      'readCursors',
      mayRead || !rules.rights.has('admin') ? 'read' : 'admin',
      log,
    );
    return this.#service.readCursors(request, signal);
  }

  /**
   * A reader must not release entries that replicated state needs. It may still be the first to open a machine, and
   * then creates the cursor at the start of the log.
   */
  async #saveCursor(
    request: SaveCursorRequest,
    signal: AbortSignal,
  ): Promise<ReplyOf<'saveCursor'>> {
    const { rights } = this.#demand('saveCursor', request).rules;
    const { name, offset = Infinity, ...log } = request;
    const isGuarded = isProtected(name) || isTombstoneName(name);
    if (!isGuarded || rights.has('append') || rights.has('admin')) {
      return this.#service.saveCursor(request, signal);
    }
    const { cursors } = await this.#service.readCursors(log, signal);
    const { firstOffset } = await this.#service.status(log, signal);
    const saved = cursors.filter((cursor) => [name, tombstoneOf(name)].includes(cursor.name));
    const offsetMax = Math.min(firstOffset, ...saved.map((cursor) => cursor.offset));
    if (offset > offsetMax || isTombstoneName(name)) {
      const call = 'move or remove the cursors of state machines and streams';
      this.#principal.demand(call, 'append', this.#logOf('saveCursor', request));
    }
    return saved.length > 0 ? {} : this.#service.saveCursor(request, signal);
  }

  #tail(request: TailRequest, handlers: TailHandlers): TailStream {
    const { rules, usage, onClose } = this.#principal.demandStream(
      'tail',
      loglogMethods.tail.right,
      this.#logOf('tail', request),
      (error) => {
        handlers.onClose(error);
        stream.close();
      },
    );
    const stream = this.#service.tail(request, {
      waitForCapacity: () => handlers.waitForCapacity?.(),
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
        else this.#principal.clock.after(usage.waitMs, () => stream.credit(pages));
      },
      finish: () => stream.finish(),
      close: () => stream.close(),
    };
  }

  async #unary<Name extends UnaryName>(
    name: Name,
    request: RequestOf<Name>,
    signal: AbortSignal,
  ): Promise<ReplyOf<Name>> {
    this.#demand(name, request);
    const service: UnaryApi = this.#service;
    return service[name](request, signal);
  }

  async #relay(
    request: RelayRequest,
    signal: AbortSignal,
    waitForCapacity?: WaitForCapacity,
  ): Promise<RelayReply> {
    const { appends, payload } = request;
    const log = this.#logOf('relay', request);
    if (isErasureService(request.service)) this.#demandErasure();
    const { rules, usage } = this.#principal.demand('relay', appends ? 'append' : 'read', log);
    usage.checkRate(rules);
    if (appends) usage.appended(payload.length, rules.limits);
    const reply = await this.#service.relay(request, signal, waitForCapacity);
    // The permission may have been revoked during a long poll.
    if (!appends) this.#principal.demand('relay', 'read', log);
    usage.transferred(reply.payload.length, rules.limits);
    return reply;
  }

  /** An erasure changes every log of machines, and its replies name streams. */
  #demandErasure(): void {
    this.#principal.demand('erase', 'read', defaultLog);
    this.#principal.demand('erase', 'admin', everyLog);
  }

  #demand(name: UnaryName, request: Addressed): Allowed {
    return this.#principal.demand(
      name,
      loglogMethods[name].right,
      this.#logOf(name, request),
      request,
    );
  }

  /** The name that the client's rules must cover. */
  #logOf(call: string, { clusterId }: Addressed): string {
    if (this.#service.isDefault(clusterId)) return defaultLog;
    const name = this.#service.nameOf(clusterId);
    if (name !== undefined) return permissionName(name);
    // A denial would be final for the client, but this node may only lag behind the catalogue.
    if (this.#principal.demand(call).rules.logs === undefined) return defaultLog;
    throw new LogLogError(
      'WRONG_CLUSTER',
      'this node knows no cluster or log with this id; check the addresses',
    );
  }

  #upload<Message extends { readonly body: Buffer }, Reply>(
    call: 'write' | 'stage',
    hello: Addressed,
    handlers: UploadHandlers<Reply>,
    open: (handlers: UploadHandlers<Reply>) => UploadStream<Message>,
  ): UploadStream<Message> {
    const { rules, usage, onClose } = this.#principal.demandStream(
      call,
      loglogMethods[call].right,
      this.#logOf(call, hello),
      (error) => {
        // Batches without an answer may be in the log, or get there.
        handlers.onClose(withOutcome(error, 'unknown'));
        stream.close();
      },
    );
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
          this.#principal.clock.after(usage.waitMs, () => {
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

function bytesOf(entries: readonly Buffer[]): number {
  return entries.reduce((sum, { length }) => sum + length, 0);
}

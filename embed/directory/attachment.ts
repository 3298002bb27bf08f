/**
 * One process's use of a data directory, whichever process owns it. Start reading here.
 *
 * The process that holds the directory's lock is its owner: a worker thread of it runs the node, the streams and the
 * jobs. Every process, the owner included, calls them over a link. When the link closes, the attachment connects to the
 * next owner, or starts a contender that competes for the lock. Only that lock decides, never a timeout.
 *
 * Calls are held while there is no owner. Those in flight when an owner dies fail here with an unknown outcome, and the
 * layer above repeats them exactly once: the log client by its producer, jobs and streams by their sessions.
 */
import { deferred, Scope, sleep } from '../../common/call-scope.js';
import type { Channel } from '../../client/transport/remote-service.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { isTerminating } from '../../common/termination.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LocalCall, LocalRelay } from '../../proto/local-relay.js';
import type { NodeEvent } from '../../server/index.js';
import type { FromOwner, LinkToOwner, NodeFacts } from './link.js';
import { beatMs, errorIn, linkVersion } from './link.js';
import type { Plan, SharedOptions } from './plan.js';
import { Route } from './route.js';
import { checkSameNode, conflicts, inherited } from './shared-options.js';

/** Beats without a sign of the owner, after which that is reported. Counting them ignores pauses of this process. */
const warnAfterBeats = 5;

/** Beats for which calls wait for an owner. */
const holdBeats = 30;

/** How long takeovers may fail before the process gives up, as if its own node had failed. */
const takeoverMsMax = 30_000;
const takeoverRetryMs = 1000;

/** How long the other processes leave the lock to a prepared successor, and how often they look for its socket. */
const successorMs = 500;
const connectPollMs = 20;

export interface Contender {
  /** It closes at once if another process wins. */
  readonly link: LinkToOwner;
  /** Resolves when a successor has loaded its code. */
  readonly prepared: Promise<void>;
  /** Resolves when it holds nothing any more, with the reason if it could not start or not close everything. */
  readonly ended: Promise<LogLogError | undefined>;
  stop(): void;
}

export interface AttachmentParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly directory: string;
  readonly options: SharedOptions;
  readonly isExclusive: boolean;
  /** Undefined if no owner listens. */
  connect(): Promise<LinkToOwner | undefined>;
  /** Absent in a process that never takes over, such as a command. It waits for another to do so. */
  readonly contend?: (plan: Plan) => Contender;
}

export class Attachment implements LocalRelay {
  /** Resolves with the reason if the node of this process fails, or no process can take over. */
  readonly failed: Promise<LogLogError>;
  /** Resolves when an owner serves this process. Rejects if the first attempt to start one fails. */
  readonly opened: Promise<void>;
  readonly #parts: AttachmentParts;
  readonly #scope: Scope;
  readonly #failed = deferred<LogLogError>();
  readonly #opened = deferred<void>();
  readonly #running: Promise<LogLogError | undefined>;
  readonly #takeoverListeners: (() => void)[] = [];
  readonly #eventListeners = new Set<(event: NodeEvent) => void>();
  #owner: { readonly node: NodeFacts; readonly options: SharedOptions } | undefined;
  #route = new Route();
  #contender: Contender | undefined;
  /** Set while a link is open. */
  #current: { readonly link: LinkToOwner; readonly isOwn: boolean; pid?: number } | undefined;
  #silentBeats = 0;
  #heldBeats = 0;
  #reportedConflicts = '';
  /** The link of the owner that has reported a full disk. */
  #degradedBy: LinkToOwner | undefined;

  constructor(parts: AttachmentParts) {
    this.#parts = parts;
    this.#scope = new Scope(parts.clock, 'the data directory', {});
    this.failed = this.#failed.promise;
    this.opened = this.#opened.promise;
    this.#running = this.#run();
    void this.#watch();
  }

  /** The current or last owner's. Throws before `opened` has resolved. */
  get owner(): { readonly node: NodeFacts; readonly options: SharedOptions } {
    if (this.#owner !== undefined) return this.#owner;
    throw new LogLogError('UNAVAILABLE', 'the data directory is not open yet');
  }

  get id(): string {
    return this.owner.node.id;
  }

  get isUsable(): boolean {
    return this.#scope.reason === undefined;
  }

  get isOwner(): boolean {
    return this.#current?.isOwn === true && this.#route.isBound;
  }

  call(call: LocalCall, signal?: AbortSignal): Promise<Buffer> {
    return this.#route.channel.relay(call, signal);
  }

  /** To the node, or through it to the member of its cluster at `address`. */
  channel(address?: string): Channel {
    return {
      call: (...call) => this.#route.channel.call(...call, address),
      open: (...call) => this.#route.channel.open(...call, address),
    };
  }

  onTakeover(listener: () => void): void {
    this.#takeoverListeners.push(listener);
  }

  onEvent(listener: (event: NodeEvent) => void): void {
    this.#eventListeners.add(listener);
  }

  /** An owner hands over first. Rejects if it could not close everything. Safe to call again. */
  async close(): Promise<void> {
    this.#end(new LogLogError('SHUTTING_DOWN', 'the node has stopped'));
    const problem = await this.#running;
    if (problem !== undefined) throw problem;
  }

  #end(reason: LogLogError): void {
    this.#scope.abort(reason);
    this.#contender?.stop();
    if (this.#current?.isOwn === false) this.#current.link.close();
  }

  #fail(reason: LogLogError): void {
    if (!this.isUsable) return;
    this.#end(reason);
    if (this.#owner !== undefined) this.#failed.resolve(reason);
  }

  /** Resolves when this process holds nothing any more. */
  async #run(): Promise<LogLogError | undefined> {
    let problem: LogLogError | undefined;
    try {
      problem = await this.#follow();
    } catch (error) {
      this.#fail(asLogLogError(error));
    }
    await this.#contender?.ended;
    this.#route.abandon(new LogLogError('SHUTTING_DOWN', 'the node has stopped'));
    if (this.#scope.reason !== undefined) this.#opened.reject(this.#scope.reason);
    return problem;
  }

  /** Uses one owner after another. Resolves with what the node of this process could not close. */
  async #follow(): Promise<LogLogError | undefined> {
    const { clock, logger, isExclusive } = this.#parts;
    let failingSinceMs: number | undefined;
    for (let patienceMs = 0; this.isUsable;) {
      const link = this.#contender || isExclusive ? undefined : await this.#connect(patienceMs);
      if (link !== undefined) {
        patienceMs = (await this.#use(link, false)).hasSuccessor ? successorMs : 0;
        failingSinceMs = undefined;
        continue;
      }
      patienceMs = 0;
      const first = isExclusive ? 'exclusive' : 'first';
      const kind = this.#owner === undefined ? first : 'takeover';
      const { hasServed, problem } = await this.#runContender(kind);
      if (hasServed) {
        this.#fail(problem ?? new LogLogError('INTERNAL', "the node's worker thread has exited"));
        return problem;
      }
      if (problem === undefined || !this.isUsable) continue;
      if (this.#owner === undefined) throw problem;
      if (failingSinceMs === undefined)
        logger.warn(
          { code: problem.code, reason: problem.message },
          'cannot take over the data directory; retrying',
        );
      failingSinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - failingSinceMs >= takeoverMsMax) throw problem;
      await this.#pause(takeoverRetryMs);
    }
    return undefined;
  }

  /** Resolves when the contender has lost, failed, or ceased to be the owner. */
  async #runContender(
    kind: Plan['kind'],
  ): Promise<{ hasServed: boolean; problem?: LogLogError | undefined }> {
    let contender: Contender | undefined;
    try {
      contender = this.#contend(kind);
    } catch (error) {
      // A thread cannot start while a deployment is reinstalling the package.
      return { hasServed: false, problem: asLogLogError(error) };
    }
    if (contender === undefined) return { hasServed: false };
    const { hasServed } = await this.#use(contender.link, true);
    const problem = await contender.ended;
    this.#contender = undefined;
    return { hasServed, problem };
  }

  async #connect(patienceMs: number): Promise<LinkToOwner | undefined> {
    const { clock, contend } = this.#parts;
    const endMs = contend === undefined ? Infinity : clock.monotonicMs() + patienceMs;
    while (this.isUsable) {
      const link = await this.#parts.connect();
      if (link !== undefined || clock.monotonicMs() >= endMs) return link;
      await this.#pause(connectPollMs);
    }
    return undefined;
  }

  #contend(kind: Plan['kind']): Contender | undefined {
    const { directory, options: own, contend } = this.#parts;
    const options = this.#owner === undefined ? own : inherited(this.#owner.options, own);
    if (this.isUsable) this.#contender ??= contend?.({ directory, options, kind });
    return this.#contender;
  }

  /** Resolves when the link has closed. */
  #use(link: LinkToOwner, isOwn: boolean): Promise<{ hasServed: boolean; hasSuccessor: boolean }> {
    const current: { link: LinkToOwner; isOwn: boolean; pid?: number } = { link, isOwn };
    let route: Route | undefined;
    let hasSuccessor = false;
    const detach = (): void => {
      if (this.#route === route && !isOwn) this.#route = new Route();
    };
    const onMessage = (message: FromOwner): void => {
      this.#silentBeats = 0;
      switch (message.type) {
        case 'greeting':
          current.pid = message.pid;
          return this.#greet(link, message);
        case 'ready':
          route = this.#bind(link, message);
          return;
        case 'event':
          return this.#tell(link, message.event);
        case 'prepare':
          return void this.#prepare(link);
        case 'leaving':
          ({ hasSuccessor } = message);
          return detach();
        case 'failed':
          return this.#fail(errorIn(message.error));
        case 'beat':
          return;
        default:
          route?.deliver(message);
      }
    };
    this.#current = current;
    if (!this.isUsable && !isOwn) link.close();
    return new Promise((resolve) =>
      link.listen(onMessage, () => {
        this.#current = undefined;
        detach();
        const reason = isOwn ? 'the node has stopped' : 'the owner of the data directory has left';
        route?.abandon(new LogLogError('SHUTTING_DOWN', reason));
        resolve({ hasServed: isOwn && route !== undefined, hasSuccessor });
      }),
    );
  }

  #tell(link: LinkToOwner, event: NodeEvent): void {
    if (event.type === 'recovered' && this.#degradedBy === undefined) return;
    if (event.type !== 'leader') this.#degradedBy = event.type === 'degraded' ? link : undefined;
    for (const listener of this.#eventListeners) listener(event);
  }

  #greet(link: LinkToOwner, { versions, release, pid }: FromOwner & { type: 'greeting' }): void {
    if (versions.includes(linkVersion))
      return link.send([{ call: 0, type: 'hello', version: linkVersion }]);
    const message = `data directory ${this.#parts.directory} is open in process ${pid} with LogLog ${release}, which cannot serve this release; upgrade this process, or stop that one`;
    this.#fail(new LogLogError('PROTOCOL_VERSION', message));
  }

  #bind(link: LinkToOwner, { node, options }: FromOwner & { type: 'ready' }): Route | undefined {
    const { directory, logger, options: own } = this.#parts;
    try {
      checkSameNode(directory, options, own);
      if (node.clusterId !== (this.#owner?.node ?? node).clusterId)
        throw new LogLogError(
          'WRONG_CLUSTER',
          `data directory ${directory} was replaced while in use; restart`,
        );
    } catch (error) {
      this.#fail(asLogLogError(error));
      return undefined;
    }
    const changed = conflicts(options, own);
    if (changed.length > 0 && changed.join() !== this.#reportedConflicts)
      logger.warn(
        { directory, changed },
        'the data directory was opened with other options first; to apply these, stop all of its processes',
      );
    this.#reportedConflicts = changed.join();
    this.#owner = { node, options };
    this.#route.bind(link);
    this.#opened.resolve();
    if (this.#degradedBy !== link) this.#tell(link, { type: 'recovered' });
    for (const listener of this.#takeoverListeners) listener();
    return this.#route;
  }

  /** A process that is about to exit would only pass the directory on again. */
  async #prepare(link: LinkToOwner): Promise<void> {
    let isPrepared = false;
    try {
      const contender = isTerminating() ? undefined : this.#contend('successor');
      if (contender !== undefined) {
        link.send([{ call: 0, type: 'preparing' }]);
        isPrepared = await Promise.race([
          contender.prepared.then(() => true),
          contender.ended.then(() => false),
        ]);
      }
    } catch {
      // If no other process takes over, the next attempt reports the reason.
    }
    link.send([{ call: 0, type: isPrepared ? 'prepared' : 'declined' }]);
  }

  /** Reports an owner that is stopped, and bounds the wait of calls. A process that owns the directory does so until it closes. */
  async #watch(): Promise<void> {
    const { directory, logger } = this.#parts;
    for (await this.#pause(beatMs); this.isUsable && !this.isOwner; await this.#pause(beatMs)) {
      const current = this.#current;
      this.#silentBeats = current?.isOwn === false ? this.#silentBeats + 1 : 0;
      this.#heldBeats = this.#route.isBound ? 0 : this.#heldBeats + 1;
      if (this.#silentBeats === warnAfterBeats)
        logger.warn(
          { directory, owner: current?.pid },
          'the owner of the data directory does not respond; resume or kill that process',
        );
      const isSilent = this.#silentBeats >= holdBeats && this.#route.isBound;
      if (!isSilent && this.#heldBeats < holdBeats) continue;
      const route = this.#route;
      [this.#route, this.#heldBeats] = [new Route(), 0];
      const message = `no process has served data directory ${directory} for ${holdBeats} s; its owner may be waiting for disk space or a quorum, or be suspended; check the warnings of its processes`;
      route.abandon(new LogLogError('UNAVAILABLE', message));
      if (isSilent) current?.link.close();
    }
  }

  #pause(delayMs: number): Promise<void> {
    return sleep(this.#parts.clock, delayMs, this.#scope.signal).catch(() => undefined);
  }
}

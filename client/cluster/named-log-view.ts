/**
 * What a client knows of a named log. The catalogue gives the log's id, once, and the addresses of its
 * replicas, whenever one of them fails. Everything else comes from the replicas, as for the default log.
 */
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import { allLogs } from '../../proto/logs.js';
import { machineLogOf } from '../../proto/machine-log.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import { closedError, Scope, sleep, untilAborted } from '../../common/call-scope.js';
import { deletedLog, listLogs, unknownLog } from '../catalogue.js';
import { readCursorsReply } from '../read/cursor.js';
import { ClusterView } from './cluster-view.js';
import { attemptMs, checkMs, inTicks } from '../timing.js';

export class NamedLogView extends ClusterView {
  readonly name: string;
  readonly #root: ClusterView;
  readonly #isMachine: boolean;
  #isLocating = false;
  #lookupProblem = 'no reply';

  /** `root` is the view of the default log. */
  constructor(root: ClusterView, name: string, isMachine = false) {
    super(root.environment, [], undefined, root);
    this.#root = root;
    this.name = name;
    this.#isMachine = isMachine;
  }

  override get isMachine(): boolean {
    return this.#isMachine;
  }

  override refresh(): void {
    if (this.members.length === 0) void this.#locate();
    super.refresh();
  }

  override get preferredNode(): string | undefined {
    return this.environment.localNode;
  }

  /** A node that has lost its disk, or lags in the default log, does not know the id. */
  override isMisrouted({ code }: LogLogError): boolean {
    return code === 'WRONG_CLUSTER';
  }

  override async hasMoved(
    asked: readonly { readonly id: string }[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const logs = await untilAborted(this.#list('any'), signal);
    if (this.broken !== undefined) throw this.broken;
    const log = logs?.find(({ id }) => id === this.clusterId);
    const areReplicas = (nodes: typeof asked): boolean =>
      nodes.every(({ id }) => log?.replicas.some(({ node }) => node === id));
    if (log === undefined || areReplicas(asked)) return false;
    this.follow(log);
    const isCurrent = (): boolean => areReplicas(this.members);
    if (!isCurrent()) await this.until(isCurrent, attemptMs, signal);
    return true;
  }

  override describeFailures(): string {
    if (this.clusterId !== undefined) return super.describeFailures();
    return `cannot find log ${this.name}: ${this.#lookupProblem}`;
  }

  override noLeader(): LogLogError | undefined {
    if (this.members.length > 0) return super.noLeader(`log ${this.name}`);
    return new LogLogError('UNAVAILABLE', this.describeFailures());
  }

  override checkMember(id: string): void {
    super.checkMember(id, `log ${this.name}`);
  }

  override noteError({ code }: LogLogError): void {
    if (code === 'UNKNOWN_LOG') this.#end(deletedLog(this.name));
  }

  /** Connects to the replicas that the catalogue lists. */
  follow(log: LogInfo | undefined): void {
    if (log?.id === undefined) return;
    this.reseed(
      log.id,
      log.replicas.flatMap(({ node, address }) => this.addressOf(node, address) ?? []),
    );
  }

  /** Connects to the log that another view has found. */
  copy({ clusterId, members }: ClusterView): void {
    this.reseed(
      clusterId,
      members.flatMap(({ address }) => address ?? []),
    );
  }

  /** Ends the view if the name no longer belongs to its log. */
  noteBinding(id: string | undefined): void {
    if (this.clusterId !== undefined && this.clusterId !== id) this.#end(deletedLog(this.name));
  }

  /** Prefers an address that works for the default log, such as a forwarded port or the local node. */
  protected override addressOf(id: string, advertised: string | undefined): string | undefined {
    const member = this.#root.members.find((each) => each.id === id);
    return member?.answers === true ? member.address : (advertised ?? member?.address);
  }

  protected override onStatus({ leader, removed }: NodeStatus): void {
    if (leader.leader === undefined || removed === true) void this.#locate();
  }

  protected override onPollFailure(_address: string, error: LogLogError): void {
    this.noteError(error);
    if (error.retry !== 'no' || this.isMisrouted(error)) void this.#locate();
    else if (this.members.length === 0) this.discovery.interrupt(error);
  }

  #end(error: LogLogError): void {
    this.discovery.break(error);
    this.close(error);
  }

  async #locate(): Promise<void> {
    if (this.#isLocating || this.closing.aborted) return;
    this.#isLocating = true;
    try {
      if (this.clusterId === undefined) this.follow(await this.#resolve());
      else await this.#relocate();
    } catch (error) {
      // The log may be created, or the permission granted, before the next call.
      if (this.clusterId === undefined) this.discovery.interrupt(asLogLogError(error));
    } finally {
      this.#isLocating = false;
    }
  }

  /** An outdated list may lack the name or give it to a deleted log, so it is only the second choice. */
  async #resolve(): Promise<LogInfo | undefined> {
    let current = await this.#list('leader');
    const source = current?.find(({ name }) => machineLogOf(name) === this.name);
    if (source !== undefined && !current?.some(({ name }) => name === this.name)) {
      if (await this.#mayBeSeparating(source)) return undefined;
      // The migration may have ended since the first list.
      current = await this.#list('leader');
    }
    const log = (current ?? (await this.#list('any')))?.find(({ name }) => name === this.name);
    if (current !== undefined && log === undefined) throw unknownLog(this.name);
    if (log !== undefined && log.id === undefined)
      this.#lookupProblem = 'it is still being created';
    return log;
  }

  /** The catalogue lists a machine log only some time after the first start of the log that it is copied from. */
  async #mayBeSeparating(source: LogInfo): Promise<boolean> {
    const view = new NamedLogView(this.#root, source.name);
    view.follow(source);
    const limits = inTicks(attemptMs);
    const scope = new Scope(this.environment.clock, 'reading the cursors', limits, this.closing);
    try {
      const { content, cursors } = await readCursorsReply(view, scope.signal);
      this.#lookupProblem = `the state machines of log ${source.name} are being migrated`;
      return content !== 'machines' && !cursors.every(({ name }) => isConsumerCursor(name));
    } catch (error) {
      const { message, retry } = asLogLogError(error);
      this.#lookupProblem = message;
      return retry !== 'no';
    } finally {
      scope.end();
      view.close(closedError());
    }
  }

  async #relocate(): Promise<void> {
    // The nodes may have new addresses, and some node knows if the log was deleted.
    this.#root.refresh();
    const log = (await this.#list('any'))?.find(({ id }) => id === this.clusterId);
    if (log !== undefined) this.follow(log);
    else
      this.reseed(
        this.clusterId,
        this.#root.members.flatMap(({ address }) => address ?? []),
      );
    await sleep(this.environment.clock, checkMs, this.closing);
  }

  /** Undefined after a timeout, as without a quorum of the default log. */
  async #list(type: 'leader' | 'any'): Promise<readonly LogInfo[] | undefined> {
    if (this.#root.closing.aborted) throw closedError();
    const limits = inTicks(attemptMs);
    const scope = new Scope(this.environment.clock, 'listing the logs', limits, this.closing);
    try {
      return allLogs(await listLogs(this.#root, { type }, scope.signal));
    } catch (error) {
      const failure = asLogLogError(error);
      if (failure.retry === 'no') throw failure;
      this.#lookupProblem = failure.message;
      return undefined;
    } finally {
      scope.end();
    }
  }
}

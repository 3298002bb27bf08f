/** The client through which state machines use their log. Its view marks their writes, so it is not that of the application. */
import type { LogInfo } from '../proto/logs.js';
import { machineLogName } from '../proto/machine-log.js';
import type { ClusterView } from './cluster/cluster-view.js';
import { NamedLogView } from './cluster/named-log-view.js';
import { closedError } from '../common/call-scope.js';
import { checkTakesMachines } from './machine-log.js';
import type { OpenLogs } from './open-logs.js';

export class MachineClient<LogClient> {
  readonly #log: ClusterView;
  readonly #logs: OpenLogs<LogClient>;
  readonly #isClosed: () => boolean;
  #opened: { readonly view: ClusterView; readonly client: LogClient } | undefined;

  /** `log` is the view of the client that this one belongs to. */
  constructor(log: ClusterView, logs: OpenLogs<LogClient>, isClosed: () => boolean) {
    this.#log = log;
    this.#logs = logs;
    this.#isClosed = isClosed;
  }

  get opened(): LogClient | undefined {
    return this.#opened?.client;
  }

  /** The client of the reserved log, if that is known to exist. Undefined for the client of a named log. */
  known(listed?: LogInfo): LogClient | undefined {
    const { root, reserved } = this.#logs;
    if (this.#log !== root) return undefined;
    reserved.note(listed);
    if (reserved.info !== undefined) this.#add(machineLogName)?.follow(reserved.info);
    return this.opened;
  }

  /** The log that has the cursors of the machines; undefined if it does not exist, and is not to be created. */
  async findLog(creates: boolean, signal: AbortSignal): Promise<ClusterView | undefined> {
    const { root, reserved } = this.#logs;
    if (this.#log !== root) return this.#log;
    await (creates ? reserved.create(signal) : reserved.find(signal));
    this.known();
    if (this.#opened === undefined && reserved.info !== undefined) throw closedError();
    return this.#opened?.view;
  }

  async open(signal: AbortSignal): Promise<LogClient> {
    const log = this.#log;
    if (!(log instanceof NamedLogView)) await this.findLog(true, signal);
    else if (this.#opened === undefined) {
      await checkTakesMachines(log, log.name, signal);
      this.#add(log.name)?.copy(log);
    }
    if (this.#opened === undefined) throw closedError();
    return this.#opened.client;
  }

  /** Returns the view if this call has created it. */
  #add(name: string): NamedLogView | undefined {
    if (this.#opened !== undefined || this.#isClosed()) return undefined;
    const view = new NamedLogView(this.#logs.root, name, true);
    this.#opened = { view, client: this.#logs.add(view) };
    return view;
  }
}

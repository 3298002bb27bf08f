/** The clients of named logs that share the connections of one client of the default log. */
import { checkLogName } from '../proto/logs.js';
import type { ClusterView } from './cluster/cluster-view.js';
import { ReservedLog } from './machine-log.js';
import { NamedLogView } from './cluster/named-log-view.js';

interface OpenLog<LogClient> {
  readonly name: string;
  readonly view: NamedLogView;
  readonly client: LogClient;
}

export class OpenLogs<LogClient> {
  readonly root: ClusterView;
  readonly reserved: ReservedLog;
  readonly #create: (view: ClusterView) => LogClient;
  readonly #open = new Map<LogClient, OpenLog<LogClient>>();
  readonly #byName = new Map<string, LogClient>();

  constructor(root: ClusterView, create: (view: ClusterView) => LogClient) {
    this.root = root;
    this.reserved = new ReservedLog(root);
    this.#create = create;
  }

  get clients(): LogClient[] {
    return [...this.#open.keys()];
  }

  /** The same client for every caller, so that asking for it with each append costs nothing. */
  shared(name: string): LogClient {
    const client = this.#byName.get(name) ?? this.open(name);
    this.#byName.set(name, client);
    return client;
  }

  open(name: string): LogClient {
    checkLogName(name);
    return this.add(new NamedLogView(this.root, name));
  }

  add(view: NamedLogView): LogClient {
    const { name } = view;
    const log = { name, view, client: this.#create(view) };
    this.#open.set(log.client, log);
    // Clients of unknown and deleted logs hold no connections, and must not accumulate here.
    view.onChange(() => {
      if (view.broken?.code === 'UNKNOWN_LOG') this.forget(log.client);
      else this.#open.set(log.client, log);
    });
    return log.client;
  }

  /** `shared` no longer returns this client. */
  retire(client: LogClient): void {
    for (const [name, shared] of this.#byName) if (shared === client) this.#byName.delete(name);
  }

  forget(client: LogClient): void {
    this.retire(client);
    this.#open.delete(client);
  }

  /** The name has this id now; undefined if its log was deleted. */
  noteBinding(name: string, id: string | undefined): void {
    for (const log of this.#open.values()) if (log.name === name) log.view.noteBinding(id);
  }
}

/** A client that records its calls as OpenTelemetry spans. */
import type { Tracing } from '../common/tracing.js';
import { tracing } from '../common/tracing.js';
import type { Page } from '../proto/service.js';
import type { Bytes } from './arguments.js';
import type { ClientOptions } from './client.js';
import { Client, createClient, defaultLogView } from './client.js';
import type { ClusterView } from './cluster/cluster-view.js';
import { internal } from './internal.js';
import type { Appended } from './write/outgoing-batch.js';
import type { PageOptions } from './read/pages.js';
import type { AppendOptions } from './write/writer.js';

/** Creates a client, which is traced if the application has a tracer. */
export function createTracedClient(options: ClientOptions): Client {
  const known = tracing();
  if (known === undefined) return createClient(options);
  return new TracedClient(defaultLogView(options), known);
}

class TracedClient extends Client {
  readonly #tracing: Tracing;

  constructor(cluster: ClusterView, tracing: Tracing, parent?: Client) {
    super(cluster, parent, (view, root) => new TracedClient(view, tracing, root));
    this.#tracing = tracing;
    const { appendCommand } = this[internal];
    this[internal].appendCommand = (...call) => this.#traceAppend(() => appendCommand(...call));
  }

  override append(data: Bytes | readonly Bytes[], options?: AppendOptions): Promise<Appended> {
    return this.#traceAppend(() => super.append(data, options));
  }

  override readPage(options: PageOptions): Promise<Page> {
    return this.#tracing.span({ name: 'loglog read' }, () => super.readPage(options));
  }

  #traceAppend(append: () => Promise<Appended>): Promise<Appended> {
    const attributesOf = ({ offset }: Appended) => ({ 'loglog.offset': offset });
    return this.#tracing.span({ name: 'loglog append', attributesOf }, append);
  }
}

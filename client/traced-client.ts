/** A client that records its calls as OpenTelemetry spans. */
import type { Tracing } from '../common/tracing.js';
import { tracing } from '../common/tracing.js';
import type { LogLogError } from '../proto/errors.js';
import type { Page } from '../proto/service.js';
import type { Bytes } from './arguments.js';
import type { ClientOptions } from './client.js';
import { Client, createClient, defaultLogView } from './client.js';
import type { ClusterView } from './cluster/cluster-view.js';
import type { CommandLog } from './command-log.js';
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
    const { commands } = this[internal];
    const propose: CommandLog['propose'] = (entry, proposal) => {
      const append = (): Promise<{ offset: number }> =>
        new Promise((resolve, reject) => {
          const done = (result: number | LogLogError): void =>
            typeof result === 'number' ? resolve({ offset: result }) : reject(result);
          commands.propose(entry, { ...proposal, done });
        });
      this.#traceAppend(append).then(({ offset }) => proposal.done(offset), proposal.done);
    };
    this[internal].commands = { ...commands, propose };
  }

  override append(data: Bytes | readonly Bytes[], options?: AppendOptions): Promise<Appended> {
    return this.#traceAppend(() => super.append(data, options));
  }

  override readPage(options: PageOptions): Promise<Page> {
    return this.#tracing.span({ name: 'loglog read' }, () => super.readPage(options));
  }

  #traceAppend<Result extends { offset: number }>(append: () => Promise<Result>): Promise<Result> {
    const attributesOf = ({ offset }: Result) => ({ 'loglog.offset': offset });
    return this.#tracing.span({ name: 'loglog append', attributesOf }, append);
  }
}

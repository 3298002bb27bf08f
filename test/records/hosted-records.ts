/** A host of keys, locks and jobs for simulations, which calls in the same process reach as they reach a directory's owner. */
import assert from 'node:assert/strict';
import type { Logger } from '../../common/logger.js';
import { Host } from '../../host/host.js';
import type { MachineLog } from '../../machine/machine.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import { RecordHost } from '../../records/service/record-host.js';
import type { RecordReplica, ReplicaOptions } from '../../records/service/record-replica.js';

export class HostedRecords {
  readonly relay: LocalRelay;
  readonly #host: Host;
  readonly #records: RecordHost;

  /** It joins a given host, or has one of its own. */
  constructor(on: MachineLog | Host, { logger, ...options }: ReplicaOptions & { logger?: Logger }) {
    const host = (this.#host = on instanceof Host ? on : new Host(on, logger));
    this.#records = new RecordHost(host, options);
    this.relay = {
      route: this,
      id: host.node ?? 'host',
      isUsable: true,
      isOwner: true,
      call(call, signal = new AbortController().signal) {
        const handler = host.localHandlers.get(call.service);
        assert.ok(handler, `no service ${call.service}`);
        return handler(call, signal);
      },
      onTakeover() {},
    };
  }

  open(): Promise<RecordReplica> {
    return this.#records.supervisor.open();
  }

  close(): Promise<void> {
    return this.#host.close();
  }
}

/** Raw streams over a real connection, closed at the end of the test. */
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import type { LogLogService, StageHello, WriteHello } from '../../../proto/service.js';
import { until } from '../../support/embedded-cluster.js';
import { RawStager, RawWriter } from '../../support/raw-streams.js';

interface Teardown {
  teardown(run: () => void): void;
}

export class RawConnection {
  readonly service: LogLogService;
  readonly #streams: { close(): void }[] = [];

  constructor(t: Teardown, address: string) {
    const connection = grpcTransportAs({}).open(address);
    this.service = connection.service;
    t.teardown(() => {
      for (const stream of this.#streams) stream.close();
      connection.close();
    });
  }

  writer(hello: Partial<WriteHello> = {}): RawWriter {
    const writer = new RawWriter(this.service, until, hello);
    this.#streams.push(writer);
    return writer;
  }

  stager(hello: Partial<StageHello> = {}): RawStager {
    const stager = new RawStager(this.service, until, hello);
    this.#streams.push(stager);
    return stager;
  }
}

/** The count by which a client tells a slow connection from a silent one. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { grpcTransportAs } from '../../client/transport/grpc-transport.js';
import { PortChannel } from '../../client/transport/port-channel.js';
import { sharedTransport } from '../../client/transport/shared-transport.js';
import { readCertificates } from '../../common/certificates.js';
import { LiveFiles } from '../../common/live-files.js';
import { quiet } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { LocalServices } from '../../embed/directory/local-services.js';
import { ownerConnection } from '../../embed/directory/owner-connection.js';
import type { NodeFacts } from '../../embed/link/link.js';
import { GrpcServer } from '../../server/api/grpc-server.js';
import { until } from '../server/api/grpc-fixture.js';
import { page, RecordingService } from '../server/api/recording-service.js';
import { loopback } from '../server/peers/peer-fixture.js';
import { TestAuthority } from '../support/certificates.js';
import { atQuickSize } from '../support/sizes.js';
import { SlowProxy } from '../support/slow-proxy.js';

t.jobs = 8;

const large = Buffer.alloc(4 * 2 ** 20);
const read = { offset: 0, limit: 1, waitMs: 0 };
const never = (): AbortSignal => new AbortController().signal;
const ignore = (): undefined => undefined;

async function connected(t: Test, isSecure: boolean) {
  const tls = isSecure ? await (await TestAuthority.create(t)).nodes('n1') : undefined;
  const certificates = tls && new LiveFiles([], () => readCertificates(tls), quiet);
  const node = new RecordingService();
  node.read = async () => ({ ...page, batches: large });
  const server = await GrpcServer.start(node, { ...loopback, certificates });
  t.teardown(() => server.close(0));
  const proxy = await SlowProxy.start(t, server.address);
  const connection = sharedTransport(grpcTransportAs({ ...(tls && { tls }) })).open(proxy.address);
  t.teardown(() => connection.close());
  await connection.service.status({}, never());
  proxy.bytesPerSecond = 64_000;
  const count = (): number => connection.transferredBytes?.() ?? 0;
  return { proxy, service: connection.service, count, connection };
}

for (const isSecure of [false, true]) {
  for (const direction of ['upload', 'download']) {
    t.test(`the count follows an unfinished ${direction}, TLS ${isSecure}`, async (t) => {
      const { proxy, service, count } = await connected(t, isSecure);
      const call: Promise<unknown> =
        direction === 'upload'
          ? service.append({ entries: [large] }, never())
          : service.read(read, never());
      const failed = t.rejects(call, { code: 'UNAVAILABLE' });
      for (let step = 0; step < 6; step += 1) {
        const before = count();
        await until(() => count() > before + 4000);
      }

      proxy.bytesPerSecond = 0;
      await sleep(200);
      const stopped = count();
      for (let probe = 0; probe < 5; probe += 1) {
        service.status({}, never()).catch(ignore);
        await sleep(50);
        t.equal(count(), stopped, 'an unanswered request is no progress');
      }

      proxy.cut();
      await failed;
      proxy.bytesPerSecond = Infinity;
      while ((await service.status({}, never()).catch(ignore)) === undefined) await sleep(20);
      t.ok(count() > stopped, 'the count continues on the next connection');
    });
  }
}

t.test('after an upload, answered probes do not look like a transfer', async (t) => {
  const { proxy, service, count } = await connected(t, false);
  proxy.bytesPerSecond = Infinity;
  await service.append({ entries: [large] }, never());
  const before = count();
  await service.status({}, never());
  t.ok(count() - before < 1024);
});

t.test('an attached process sees the count of its owner', async (t) => {
  const { service, connection } = await connected(t, false);
  const others = { open: () => connection };
  const node = { facts: { address: 'own:1' } as NodeFacts, service, others };
  const port = new PortChannel({ send: (message) => queueMicrotask(() => owner.receive(message)) });
  const owner = new LocalServices(node, {}, quiet, new Map()).serve({
    send: (message): void => port.receive(message),
  });
  const attached = ownerConnection(
    {
      call: (...call) => port.call(...call, 'other:1'),
      open: (...call) => port.open(...call, 'other:1'),
    },
    systemClock,
  );
  attached.service.read(read, never()).catch(ignore);
  await t.resolves(until(() => (attached.transferredBytes?.() ?? 0) > 20_000));
});

t.test('transfers outlast the keepalive of both sides', { skip: atQuickSize }, async (t) => {
  t.setTimeout(240_000);
  const [up, down] = await Promise.all([connected(t, false), connected(t, true)]);
  const [, { batches }] = await Promise.all([
    up.service.append({ entries: [large] }, never()),
    down.service.read(read, never()),
  ]);
  t.same([batches.length, up.proxy.connections, down.proxy.connections], [large.length, 1, 1]);
});

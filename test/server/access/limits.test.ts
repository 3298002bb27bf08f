/** A client takes no more of a node than the access file gives it. */
import { writeFile } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { Access } from '../../../server/access/access.js';
import { guard } from '../../../server/access/guarded-service.js';
import { nodeUri } from '../../../common/certificate-names.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { until } from '../api/grpc-fixture.js';
import { page, RecordingService } from '../api/recording-service.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { calls, hashOf, startGuarded } from './access-fixture.js';

const limited = (limits: object) => () => ({
  clients: { app: { rights: ['read', 'append'], limits }, other: { rights: ['append'] } },
});

t.test('a client has as many connections and streams as it may', async (t) => {
  const service = new RecordingService();
  const server = await startGuarded(t, limited({ connections: 2, streams: 1 }), { service });
  const tls = await server.authority.client('app');
  const first = server.connect({ tls });
  t.equal(await calls.append(first), 'ok');
  t.equal(await calls.append(server.connect({ tls })), 'ok');
  t.equal(await calls.append(server.connect({ tls })), 'RESOURCE_EXHAUSTED');
  const other = server.connect({ tls: await server.authority.client('other') });
  t.equal(await calls.append(other), 'ok', 'and others as before');

  const writing = calls.write(first);
  await until(() => service.writes.length === 1);
  t.equal(await calls.tail(first), 'RESOURCE_EXHAUSTED');
  service.writes[0]?.handlers.onClose();
  t.equal(await writing, 'ok');
  const tailing = calls.tail(first);
  await until(() => service.tails.length === 1);
  service.tails[0]?.handlers.onClose();
  t.equal(await tailing, 'ok', 'the next one when that has closed');
});

t.test('who takes more per second than it may has to wait', async (t) => {
  const directory = await temporaryDirectory(t);
  const file = join(directory, 'access.yml');
  await writeFile(
    file,
    `clients:
       app:
         rights: [read, append]
         tokens: ['${hashOf('secret')}']
         limits: { bytes-per-second: 1000, appends-per-second: 10 }`,
  );
  const clock = new VirtualClock();
  const access = await Access.open({
    file,
    nodeUris: nodeUri('test', ''),
    asksForCertificate: false,
    clock,
    logger: quiet,
  });
  const service = new RecordingService();
  const caller = { socket: new Socket(), authorization: 'Bearer secret' };
  const app = await guard(service, access)(caller);
  const { signal } = new AbortController();
  const append = (length: number) => app.append({ entries: [Buffer.alloc(length)] }, signal);

  for (let count = 0; count < 10; count += 1) await append(1);
  await append(1);
  await t.rejects(
    append(1),
    { code: 'RESOURCE_EXHAUSTED', retry: 'safe' },
    'an append is rejected',
  );
  clock.advance(2000);
  const appends = Array.from({ length: 50 }, () => ({ entries: [], key: 'k' }));
  await app.appendMany({ appends }, signal);
  t.same(service.requests.at(-1), { appends: appends.slice(0, 11) }, 'each of many appends counts');
  clock.advance(2000);
  await append(1);

  let drained = 0;
  const handlers = { onReply() {}, onDrain: () => void (drained += 1), onClose() {} };
  const writer = app.write({ versions: { min: 1, max: 1 }, session: 1, epoch: 0 }, handlers);
  const batch = { kind: 'data', sequence: 1, stagedAt: [], body: Buffer.alloc(1500) } as const;
  t.ok(writer.send({ ...batch, body: Buffer.alloc(500) }));
  t.notOk(writer.send(batch), 'a writer is asked to wait');
  clock.advance(900);
  t.equal(drained, 0);
  clock.advance(200);
  t.equal(drained, 1, 'until it may go on');

  const tail = app.tail({ offset: 0, limit: 1 }, { onPage() {}, onClose() {} });
  const [opened] = service.tails;
  tail.credit(1);
  opened?.handlers.onPage({ ...page, batches: Buffer.alloc(3000) });
  tail.credit(1);
  t.same(opened?.credits, [1], 'a reader gets the next page later');
  clock.advance(3000);
  t.same(opened?.credits, [1, 1]);
  access.close();
});

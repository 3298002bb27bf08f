/** Relayed calls on a stream, between the real transport and the real server. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { systemClock } from '../../../../common/system.js';
import { LogLogError } from '../../../../proto/errors.js';
import { relayBytesMax } from '../../../../proto/relay.js';
import {
  relayMessageBytesMax,
  smallMessageBytesMax,
  streamedCallsMax,
} from '../../../../proto/relay-stream.js';
import { audience, hashOf, issuer, startGuarded } from '../../access/access-fixture.js';
import { until } from '../grpc-fixture.js';
import { conditionFailed } from '../recording-service.js';
import {
  echo,
  echoService,
  hold,
  never,
  openRelayStream,
  requestOf,
  serveEcho,
} from './fixture.js';

const reply = { payload: Buffer.from('reply') };
const large = 'x'.repeat(smallMessageBytesMax);
const aborted = new LogLogError('CANCELLED', 'aborted by the test');

t.test('calls of up to 64 KiB share streams, and larger ones are unary', async (t) => {
  const { connect, counts } = await serveEcho(t);
  const api = await connect();
  const texts = Array.from({ length: 50 }, (_, index) => `call ${index}`);
  t.strictSame(await Promise.all(texts.map((text) => echo(api, text))), texts);
  t.equal(counts.grpcCalls, 0);
  await openRelayStream(api, large);
  counts.grpcCalls = 0;
  for (const bytes of [smallMessageBytesMax, relayMessageBytesMax])
    for (const less of [37, 36, 35, 0]) {
      const text = 'x'.repeat(bytes - less);
      t.equal(await echo(api, text), text);
    }
  t.equal(counts.grpcCalls, 2);
});

t.test('small calls pass a large one that waits for memory', async (t) => {
  const { connect, counts, service, untilHeld } = await serveEcho(t);
  const api = await connect();
  await openRelayStream(api, large);
  const held = [hold(api), hold(api), hold(api)];
  await untilHeld(3);
  // The third reservation does not fit, and every later one queues behind it.
  const waits = service.held.map(({ waitForCapacity }) => waitForCapacity?.());
  t.strictSame(waits.map(Boolean), [false, false, true]);
  counts.grpcCalls = service.echoed.length = 0;
  const waiting = echo(api, large);
  for (let count = 0; count < 5; count += 1) await echo(api, 'renewal');
  t.strictSame(service.echoed, Array(5).fill('renewal'));
  for (const call of service.held) call.resolve(reply);
  await Promise.all(held);
  t.equal(await waiting, large);
  t.equal(counts.grpcCalls, 0);
});

t.test('a call fails or is aborted without harm to the others', async (t) => {
  const { connect, counts, service, untilHeld } = await serveEcho(t);
  const api = await connect();
  const controller = new AbortController();
  const failures = [
    t.rejects(hold(api, controller.signal), aborted),
    t.rejects(hold(api), { code: 'CONDITION_FAILED', outcome: 'none', limit: 5 }),
    t.rejects(hold(api), { code: 'INTERNAL', message: 'internal error; see the log of the node' }),
  ];
  const last = hold(api);
  await untilHeld(4);
  controller.abort(aborted);
  await echo(api, '');
  t.strictSame(
    service.held.map(({ signal }) => signal.aborted),
    [true, false, false, false],
  );
  service.held[1]?.reject(conditionFailed);
  service.held[2]?.reject(new Error('a secret'));
  await Promise.all(failures);
  for (const call of service.held) call.resolve(reply);
  t.strictSame(await last, reply);
  t.equal(counts.grpcCalls, 0);
});

t.test('a full stream overflows to unary calls, and survives their cancellation', async (t) => {
  const { connect, counts, service, untilHeld } = await serveEcho(t);
  const api = await connect();
  const controller = new AbortController();
  for (let count = 1; count <= streamedCallsMax; count += 1) {
    hold(api, controller.signal).catch(() => undefined);
    if (count % 64 === 0) await untilHeld(count);
  }
  await echo(api, 'unary');
  controller.abort(aborted);
  await echo(api, 'streamed');
  t.ok(service.held.every(({ signal }) => signal.aborted));
  t.equal(counts.grpcCalls, 1);
});

t.test('short replies overtake long ones, which arrive whole', async (t) => {
  const { connect, service, untilHeld } = await serveEcho(t);
  const api = await connect();
  const payloads = [relayBytesMax, 2 ** 17, 10].map((bytes) =>
    Buffer.alloc(bytes, `${bytes} bytes`),
  );
  const order: number[] = [];
  const calls = payloads.map(async (payload, index) => {
    t.ok((await hold(api)).payload.equals(payload));
    order.push(index);
  });
  await untilHeld(3);
  for (const [index, payload] of payloads.entries()) service.held[index]?.resolve({ payload });
  await Promise.all(calls);
  t.strictSame(order, [2, 1, 0]);
});

t.test('calls in flight on a broken connection have an unknown outcome', async (t) => {
  const { connect, server, untilHeld, service } = await serveEcho(t);
  const failed = t.rejects(hold(await connect()), { code: 'UNAVAILABLE', outcome: 'unknown' });
  await untilHeld(1);
  await server.close(0);
  await failed;
  await until(() => service.held[0]?.signal.aborted === true);
});

t.test('a stop waits for calls in flight, but not for idle streams', async (t) => {
  const { connect, server, untilHeld, service } = await serveEcho(t);
  await connect();
  const call = hold(await connect());
  await untilHeld(1);
  let isClosed = false;
  void server.close(60_000).then(() => (isClosed = true));
  await nextTurn();
  service.held[0]?.resolve(reply);
  t.strictSame(await call, reply);
  await until(() => isClosed);
});

t.test('a stream counts as a writer only during a call', async (t) => {
  const { connect, untilHeld, service } = await serveEcho(t, { connectionsMax: 1 });
  const call = hold(await connect());
  await untilHeld(1);
  await t.rejects(connect(), { code: 'UNAVAILABLE' });
  service.held[0]?.resolve(reply);
  await call;
  await t.resolves(connect());
});

t.test('with TLS, each call is checked against the current token', async (t) => {
  const service = echoService();
  const server = await startGuarded(
    t,
    (keys) => ({
      jwt: { keys, issuer, audience },
      clients: {
        reader: { rights: ['read'] },
        limited: {
          rights: ['read', 'append'],
          tokens: [hashOf('limited')],
          limits: { 'bytes-per-second': 1 },
        },
      },
    }),
    { service },
  );
  const tls = { ca: (await server.authority.client('unused')).ca };
  let token = await server.issuer.sign('reader');
  const api = server.connect({ tls, token: () => token });
  await openRelayStream(api);
  const write = { ...requestOf('x'.repeat(1000)), appends: true };
  await t.rejects(api.relay(write, never()), { code: 'PERMISSION_DENIED', outcome: 'none' });

  const limited = server.connect({ tls, token: 'limited' });
  await openRelayStream(limited);
  await limited.relay(write, never());
  await t.rejects(limited.relay(write, never()), { code: 'RESOURCE_EXHAUSTED', outcome: 'none' });

  const held = hold(api);
  await until(() => service.held.length === 1);
  const later = t.capture(systemClock, 'wallMs', () => Date.now() + 2 * 3_600_000);
  await t.rejects(echo(api, 'expired'), { code: 'UNAUTHENTICATED', outcome: 'none' });
  token = await server.issuer.sign('reader', {}, '3h');
  t.equal(await echo(api, 'renewed'), 'renewed');
  later.restore();
  service.held[0]?.resolve(reply);
  t.strictSame(await held, reply, 'a renewal does not interrupt earlier calls');
});

t.test('with TLS, a call in every turn of the event loop builds no queue', async (t) => {
  const rules = { clients: { reader: { rights: ['read'] } } };
  const service = echoService();
  const server = await startGuarded(t, () => rules, { service });
  const api = server.connect({ tls: await server.authority.client('reader') });
  await openRelayStream(api);
  service.echoed.length = 0;
  const calls = [];
  for (let turn = 0; turn < 300; turn += 1, await nextTurn())
    calls.push(echo(api, ''), echo(api, ''));
  t.ok(service.echoed.length > 500, `${service.echoed.length} of 600 calls have arrived`);
  await Promise.all(calls);
});

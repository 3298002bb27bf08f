/** Calls relayed to the application of a real node. */
import { once } from 'node:events';
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import { internal } from '../../../client/internal.js';
import type { Client } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { packageVersion } from '../../../proto/generated.js';
import { relayBytesMax } from '../../../proto/relay.js';
import { relayCallsMax, Relays, waitingReplyBytesMax } from '../../../server/node/relays.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

const call = { node: 'n1', service: 'echo', right: 'read', payload: Buffer.from('hi') } as const;

for (const thread of [false, true]) {
  t.test(`a handler receives calls and cancellations, with thread: ${thread}`, async (t) => {
    const cluster = await EmbeddedCluster.start(t, 1, { thread });
    const [node, client] = [cluster.node('n1'), await cluster.client()];
    const send = (text: string, by: Client = client, signal?: AbortSignal): Promise<string> =>
      by[internal].relay({ ...call, payload: Buffer.from(text) }, { signal }).then(String);
    const announced = (services: string): Promise<void> =>
      until(
        'the announcement',
        async () => (await client.logs.list()).nodes[0]?.services.join() === services,
      );
    const cached = Buffer.alloc(2 ** 16, 'c');
    const waiting = deferred<AbortSignal>();
    const unregister = node[internal].register('echo', async ({ log, right, payload }, signal) => {
      if (right === 'append') return payload;
      if (String(payload) === 'reject') throw new LogLogError('CONDITION_FAILED', 'no', { end: 7 });
      if (String(payload) === 'cached') return cached;
      if (String(payload) === 'crash') throw new TypeError('defect');
      if (String(payload) === 'wait') {
        waiting.resolve(signal);
        await once(signal, 'abort');
      }
      return Buffer.from(`${log} ${String(payload)}`);
    });
    await announced('echo');
    await client[internal].createLog({ name: 'a', owner: 'echo' });
    t.same(
      [await send('hi'), await send('hi', client.log('a')), await send('hi', node.log('a'))],
      ['undefined hi', 'a hi', 'a hi'],
    );
    await t.rejects(send('reject'), { code: 'CONDITION_FAILED', outcome: 'none', end: 7 });
    await t.rejects(send('crash'), { code: 'INTERNAL', outcome: 'unknown' });
    const payload = Buffer.alloc(relayBytesMax, 'abc');
    t.ok(payload.equals(await client[internal].relay({ ...call, right: 'append', payload })));
    const replies = [await send('cached'), await send('cached')];
    t.ok(
      replies.every((reply) => reply === 'c'.repeat(2 ** 16)),
      'a handler can reuse its reply',
    );
    await t.rejects(send('x'.repeat(relayBytesMax + 1)), {
      code: 'BATCH_TOO_LARGE',
      outcome: 'none',
    });

    const controller = new AbortController();
    const cancelled = t.rejects(send('wait', client, controller.signal), {
      code: 'CANCELLED',
      outcome: 'unknown',
    });
    const aborted = once(await waiting.promise, 'abort');
    controller.abort();
    await Promise.all([cancelled, aborted]);

    unregister();
    await t.rejects(send('hi'), { code: 'UNAVAILABLE', outcome: 'none' });
    await announced('');
    const local = node.log('a');
    await cluster.stopNode('n1');
    await t.rejects(local.append('x'), { code: 'CLOSED' });
    const isUnsent = ({ outcome }: LogLogError): boolean => outcome === 'none';
    await until('a refused connection to have no outcome', () =>
      send('hi').then(() => false, isUnsent),
    );
  });
}

t.test('calls and waiting replies are limited', async (t) => {
  const relays = new Relays(() => undefined);
  const { signal } = new AbortController();
  for (const [bytes, count] of [
    [1, relayCallsMax],
    [2 ** 20, waitingReplyBytesMax / 2 ** 20],
  ] as const) {
    const gate = deferred<void>();
    const reply = Buffer.alloc(bytes);
    relays.register('echo', async () => reply);
    const send = (): Promise<unknown> =>
      relays.call({ log: undefined }, { ...call, appends: false }, signal, () => gate.promise);
    const running = Array.from({ length: count }, send);
    await t.rejects(send(), { code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
    gate.resolve();
    await Promise.all(running);
    await t.resolves(send());
  }
});

t.test('a call of an earlier release is refused before its handler runs', async (t) => {
  const relays = new Relays(() => undefined);
  let calls = 0;
  relays.register('echo', async ({ payload }) => ((calls += 1), payload));
  const send = (release: string): Promise<unknown> =>
    relays.call(
      { log: undefined },
      { service: 'echo', appends: true, payload: call.payload, release },
      new AbortController().signal,
    );
  for (const [release, runs] of [
    ['0.13.9', 'LogLog 0.13.9'],
    ['', 'an earlier release'],
    ['\n'.repeat(1000), 'an earlier release'],
  ] as const) {
    const message = `this client runs ${runs}, and the node runs ${packageVersion}; upgrade the client`;
    await t.rejects(send(release), { code: 'PROTOCOL_VERSION', outcome: 'none', message });
  }
  t.equal(calls, 0);
  await send(packageVersion);
  t.equal(calls, 1);
});

/** Scrapes do not wait for an application that is busy or has no quorum. */
import t from 'tap';
import type { Deferred } from '../../../common/call-scope.js';
import { deferred } from '../../../common/call-scope.js';
import { feedSamplesService, groupSamplesService } from '../../../proto/relay.js';
import { Relays } from '../../../server/node/relays.js';
import {
  LocalSamples,
  sampleDelayMsMax,
  sampleWaitMsMax,
} from '../../../server/observe/local-samples.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const reply = (name: string): Buffer => Buffer.from(JSON.stringify([{ name }]));

t.test(
  'a slow request is shared, and its predecessor is reported for a limited time',
  async (t) => {
    const clock = new VirtualClock();
    const relays = new Relays(() => {});
    const samples = new LocalSamples(relays, groupSamplesService, clock);
    const requests: Deferred<Buffer>[] = [];
    const pause = (ms: number): Promise<void> => new Promise((resolve) => clock.after(ms, resolve));
    const run = async (): Promise<void> => {
      t.equal(await samples.read(), undefined, 'without streams');
      relays.register(groupSamplesService, () => {
        const request = deferred<Buffer>();
        requests.push(request);
        return request.promise;
      });
      clock.after(10, () => requests[0]?.resolve(reply('first')));
      t.same(await samples.read(), [{ name: 'first' }]);
      const startMs = clock.monotonicMs();
      for (let i = 0; i < 3; i += 1) t.same(await samples.read(), [{ name: 'first' }]);
      t.same([clock.monotonicMs() - startMs, requests.length], [sampleWaitMsMax, 2]);
      await pause(sampleDelayMsMax);
      t.equal(await samples.read(), undefined);
      requests[1]?.resolve(reply('second'));
      await pause(1);
      t.same(await samples.read(), [{ name: 'second' }]);
      requests[2]?.reject(new Error('no quorum'));
      await pause(1);
      t.equal(await samples.read(), undefined);
    };
    await clock.run(run());
  },
);

t.test('the samples are not offered to clients', async (t) => {
  let announced: readonly string[] = [];
  const relays = new Relays((services) => (announced = services));
  for (const service of ['streams', groupSamplesService, feedSamplesService])
    relays.register(service, async () => reply('g'));
  t.same(announced, ['streams']);
  for (const service of [groupSamplesService, feedSamplesService]) {
    const request = { service, appends: false, payload: Buffer.alloc(0) };
    await t.rejects(relays.call({ log: undefined }, request, new AbortController().signal), {
      code: 'UNAVAILABLE',
    });
  }
});

/** After a signal, closing leaves reclaiming to the next start. The flag applies to the whole process, and stays set. */
import t from 'tap';
import { noteTermination } from '../../../common/termination.js';
import { Application } from './application.js';
import { isIntact, MiB, put } from './small-cluster.js';

/** Closes an application whose log is mostly garbage. `during` runs 20 ms into that. */
async function closed(during: () => void = () => {}) {
  const app = new Application({
    node: { segmentBytesMax: MiB },
    diskDelayMs: (operation) => (operation === 'write' ? 20 : 0),
  });
  const { clock } = app.cluster;
  await app.run(app.open());
  for (let i = 0; i < 6; i += 1) await app.run(put(app.streams, `live/${i}`, MiB));
  for (let i = 0; i < 8; i += 1) await app.run(put(app.streams, `old/${i}`, MiB));
  await app.run(Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map((i) => app.streams.delete(`old/${i}`))));
  const startMs = clock.monotonicMs();
  clock.after(20, during);
  await app.run(app.close());
  return { app, closeMs: clock.monotonicMs() - startMs };
}

t.test('a signal ends the wait for a snapshot', async (t) => {
  const usual = await closed();
  t.ok(usual.app.logBytes < 10 * MiB, 'without a signal, closing reclaims');

  for (const [when, during] of [
    ['during', noteTermination],
    ['before', undefined],
  ] as const) {
    const { app, closeMs } = await closed(during);
    t.ok(closeMs < usual.closeMs / 2, `${when} closing: ${closeMs} of ${usual.closeMs} ms`);
    await app.run(app.open());
    t.ok(await app.run(isIntact(app.streams, 'live/5', MiB)));
    await app.cluster.clock.pass(60_000);
    t.ok(app.logBytes < 10 * MiB, 'the next run reclaims');
  }
});

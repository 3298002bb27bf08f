import t from 'tap';
import { Bandwidth } from '../../testing/bandwidth.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

t.test('flows share the bandwidth, keep their order, and stop when cancelled', async (t) => {
  const clock = new VirtualClock();
  const frameBytes = 16 * 1024;
  const bandwidth = new Bandwidth(clock, 8 * frameBytes);
  const completed: string[] = [];
  let movedBytes = 0;
  const send = (flow: object, name: string, frames: number, cancelledAtMs = Infinity) =>
    bandwidth.send(flow, {
      bytes: frames * frameBytes,
      isCancelled: () => clock.monotonicMs() >= cancelledAtMs,
      onProgress: (bytes) => (movedBytes += bytes),
      onComplete: () => completed.push(`${name} at ${clock.monotonicMs()}`),
    });
  const flow = {};
  send(flow, 'large', 3);
  send(flow, 'queued', 1);
  send({}, 'small', 1);
  send({}, 'cancelled', 100, 3000);
  clock.advance(1000);
  t.same([movedBytes, completed], [frameBytes, []], 'an unfinished message reports progress');
  clock.advance(200_000);
  t.same(completed, ['small at 2000', 'large at 5000', 'queued at 6000']);
  t.equal(movedBytes, 6 * frameBytes);
});

t.test('small messages share a turn, up to its minimum size', async (t) => {
  const clock = new VirtualClock();
  const bandwidth = new Bandwidth(clock, 8000, 20);
  let order = '';
  for (const flow of [
    { name: 'a', bytes: 100 },
    { name: 'b', bytes: 10 },
  ]) {
    const onComplete = () => void (order += flow.name);
    for (let count = 0; count < 3; count += 1)
      bandwidth.send(flow, { bytes: flow.bytes, isCancelled: () => false, onComplete });
  }
  await clock.pass(1000);
  t.equal(order, 'abbaba');
});

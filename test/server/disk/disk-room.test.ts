import t from 'tap';
import { DiskRoom } from '../../../server/disk/disk-room.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

t.test('a disk that hangs is asked once, and nobody waits for it', async (t) => {
  const clock = new VirtualClock();
  const answers: ((freeBytes: number) => void)[] = [];
  const freeBytes = () => new Promise<number>((resolve) => answers.push(resolve));
  const room = new DiskRoom({ freeBytes }, '/data', clock);
  for (let i = 0; i < 3; i += 1) {
    const asked = room.freeBytes();
    clock.advance(1000);
    t.equal(await asked, undefined);
  }
  t.equal(answers.length, 1);
  const late = room.freeBytes();
  answers[0]?.(17);
  t.equal(await late, 17);
});

t.test('a disk that fails has no room to tell of', async (t) => {
  const freeBytes = () => Promise.reject(new Error('EIO'));
  t.equal(await new DiskRoom({ freeBytes }, '/data', new VirtualClock()).freeBytes(), undefined);
});

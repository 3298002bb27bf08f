/** The reuse of threads by temporary nodes. */
import { EventEmitter } from 'node:events';
import { mock } from 'node:test';
import t from 'tap';
import {
  idleMsMax,
  IdleThreads,
  idleThreadsMax,
  usesMax,
} from '../../embed/thread/idle-threads.js';
import { open } from '../../index.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

class FakeWorker extends EventEmitter {
  state: 'referenced' | 'unreferenced' | 'terminated' = 'referenced';

  ref(): void {
    this.state = 'referenced';
  }

  unref(): void {
    this.state = 'unreferenced';
  }

  terminate(): Promise<number> {
    this.state = 'terminated';
    return Promise.resolve(0);
  }
}

function pool() {
  const clock = new VirtualClock();
  const threads = new IdleThreads<FakeWorker>(clock);
  const take = (environment = {}) => threads.take(environment, () => new FakeWorker()).worker;
  return { clock, threads, take };
}

t.test('an idle thread is reused once, with the same environment variables', async (t) => {
  const { clock, threads, take } = pool();
  const worker = take();
  threads.add(worker);
  t.equal(worker.state, 'unreferenced');
  t.not(take({ TZ: 'UTC' }), worker);
  t.equal(take(), worker);
  t.not(take(), worker);
  await clock.pass(2 * idleMsMax);
  t.equal(worker.state, 'referenced');
});

t.test('idle threads are limited in number and time', async (t) => {
  const { clock, threads, take } = pool();
  const workers = Array.from({ length: idleThreadsMax + 1 }, () => take());
  const terminated = () => workers.filter(({ state }) => state === 'terminated').length;
  for (const worker of workers) threads.add(worker);
  t.equal(terminated(), 1);
  await clock.pass(idleMsMax + 1);
  t.equal(terminated(), workers.length);
});

t.test('a thread is replaced after a limited number of uses', async (t) => {
  const { threads, take } = pool();
  const worker = take();
  let uses = 0;
  do threads.add(worker);
  while ((uses += 1) <= usesMax && take() === worker);
  t.same([uses, worker.state], [usesMax, 'terminated']);
});

t.test('a thread that fails or exits while idle is not reused', async (t) => {
  const { threads, take } = pool();
  for (const event of ['error', 'exit']) {
    const worker = take();
    threads.add(worker);
    worker.emit(event, new Error('crashed'));
    t.not(take(), worker);
  }
});

t.test('temporary nodes share a thread and no data, also under fake timers', async (t) => {
  let threadCount = 0;
  process.on('worker', () => (threadCount += 1));
  mock.timers.enable();
  const found: unknown[] = [];
  try {
    for (let test = 0; test < 3; test += 1) {
      const { keys, close } = await open({ temporary: true });
      found.push(await keys.get('k'));
      await keys.set('k', test);
      await close();
    }
  } finally {
    mock.timers.reset();
  }
  t.strictSame(found, [undefined, undefined, undefined]);
  t.equal(threadCount, 1);
});

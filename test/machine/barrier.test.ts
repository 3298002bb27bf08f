import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { LogLogError } from '../../index.js';
import { Barrier } from '../../machine/barrier.js';

t.test('a machine that stops fails barriers whose question is still open', async (t) => {
  const end = deferred<{ end: number; lineage: number }>();
  const barrier = new Barrier(() => end.promise);
  const passing = barrier.pass();
  barrier.fail(new LogLogError('MACHINE_STOPPED', 'apply has thrown'));
  end.resolve({ end: 10, lineage: 1 });
  await t.rejects(passing, { code: 'MACHINE_STOPPED' });
  barrier.advance(10);
  await barrier.pass();
});

t.test('a state that is further ahead in a lost history does not pass the barrier', async (t) => {
  const barrier = new Barrier(async () => ({ end: 10, lineage: 2 }));
  barrier.reset(100, 1);
  const passing = barrier.pass().then(() => 'passed');
  const state = () =>
    Promise.race([passing, new Promise((resolve) => setImmediate(resolve, 'waiting'))]);
  t.equal(await state(), 'waiting');
  barrier.reset(0, 2);
  t.equal(await state(), 'waiting');
  barrier.advance(10);
  t.equal(await state(), 'passed');
});

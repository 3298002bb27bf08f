import t from 'tap';
import { Blockage } from '../../streams/service/blockage.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

function blockedStore() {
  const [store, clock] = [{ isBlocked: true }, new VirtualClock()];
  const blockage = new Blockage(store, clock);
  const outcomes: string[] = [];
  const call = () =>
    void Promise.resolve(blockage.end()).then(
      () => outcomes.push('served'),
      (error: { code: string }) => outcomes.push(error.code),
    );
  return { store, clock, outcomes, call };
}

t.test('calls wait for a store that is opened again', async (t) => {
  const { store, clock, outcomes, call } = blockedStore();
  for (const round of [1, 2]) {
    store.isBlocked = true;
    call();
    await clock.pass(900);
    t.equal(outcomes.length, round - 1);
    store.isBlocked = false;
    await clock.pass(50);
  }
  t.same(outcomes, ['served', 'served']);
});

t.test('only the first calls wait for a store that stays blocked', async (t) => {
  const { store, clock, outcomes, call } = blockedStore();
  call();
  await clock.pass(1010);
  call();
  await clock.pass(1);
  t.same(outcomes, ['UNAVAILABLE', 'UNAVAILABLE']);
  store.isBlocked = false;
  call();
  await clock.pass(1);
  t.equal(outcomes[2], 'served');
});

/** What users get to test their machines with. */
import t from 'tap';
import type { MachineOptions } from '../../../machine/machine-options.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { simulate } from '../../../testing/simulate.js';
import { firstSeed, runs } from '../../support/seeds.js';

const accounts = ['ada', 'bob', 'eve'];

interface Payment {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** Money moves between accounts, and none is made or lost. */
const bank = (): MachineOptions<boolean> => ({
  name: 'bank',
  apply({ command, store }) {
    const { from, to, amount } = JSON.parse(command.toString()) as Payment;
    const left = (store.get<number>(from) ?? 100) - amount;
    if (left < 0) return false;
    store.set(from, left);
    store.set(to, (store.get<number>(to) ?? 100) + amount);
    return true;
  },
});

const options = {
  command: ({ pick, below }: Dice) =>
    JSON.stringify({
      from: pick(accounts),
      to: pick(accounts),
      amount: below(50),
      note: '.'.repeat(500),
    }),
  seed: firstSeed,
};

t.test('a machine that follows the rules is the same everywhere', async (t) => {
  for (const directory of [{}, { directory: './state' }]) {
    const machine = () => ({ ...bank(), ...directory });
    const simulated = await simulate({ ...options, machine, runs: runs(2, 20) });
    t.ok(simulated.commands > 250);
    t.ok(simulated.crashes > 0);
    t.ok(simulated.diskFaults > 0);
    t.ok(simulated.simulatedMs > 60_000);
  }
});

t.test('a disk on which the reserved log stops its node at every start is replaced', async (t) => {
  await t.resolves(simulate({ ...options, machine: bank, seed: 190_613_421, runs: 1 }));
});

t.test('a replica may take longer than 30 s to open beside a failing node', async (t) => {
  await t.resolves(simulate({ ...options, machine: bank, seed: 2070, runs: 1 }));
});

t.test('one that uses the clock, or its own memory, is found with its seed', async (t) => {
  const clock = () => ({ ...bank(), apply: () => performance.now() });
  await t.rejects(
    simulate({ ...options, machine: clock, runs: 1 }),
    /^apply is not deterministic: for '\{"from".*\nRepeat this with \{ seed: \d+, runs: 1 \}/,
  );
  const memory = () => {
    let count = 0;
    return { name: 'memory', apply: () => (count += 1) };
  };
  await t.rejects(simulate({ ...options, machine: memory, runs: 3 }), /apply is not deterministic/);
});

t.test('a state that breaks a rule is found', async (t) => {
  const check = (store: { get(key: string): unknown }) => {
    if (store.get('ada') === 0) throw new Error('ada has nothing left');
  };
  await t.rejects(simulate({ ...options, machine: bank, check, runs: 20 }), /ada has nothing left/);
});

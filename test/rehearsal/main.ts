/**
 * `npm run rehearsal [-- PATTERN]`: the procedures of docs/operations on five real nodes under load, each as written
 * and with a mistake. After each, the status is clean and every acknowledged entry is in place. The pattern selects
 * procedures between the set-up and the final restore.
 */
import t from 'tap';
import { withoutSeaweed } from '../harness/seaweed.js';
import { disasters, finale } from './disasters.js';
import { maintenance } from './maintenance.js';
import { setUp } from './set-up.js';
import { Stage } from './stage.js';

const pattern = new RegExp(process.argv[2] ?? '');

if (withoutSeaweed) throw new Error(`the rehearsal ${withoutSeaweed}`);
t.setTimeout(0);

await t.test('rehearsal', { timeout: 0, bail: true }, async (t) => {
  const stage = await Stage.plan(t);
  for (const [name, procedure] of Object.entries(setUp)) await t.resolves(procedure(stage), name);
  const selected = Object.entries({ ...maintenance, ...disasters }).filter(([name]) =>
    pattern.test(name),
  );
  for (const [name, procedure] of [...selected, ...Object.entries(finale)]) {
    const rehearse = async (): Promise<void> => {
      const startMs = performance.now();
      stage.load.start();
      await procedure(stage);
      await stage.clean();
      await stage.load.stop();
      const count = await stage.load.check();
      t.comment(
        `${count} entries intact after ${Math.round((performance.now() - startMs) / 1000)} s`,
      );
    };
    await t.resolves(rehearse(), name);
  }
});

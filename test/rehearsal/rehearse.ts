/**
 * The procedures of docs/operations on five real nodes under load, each as written and with a mistake. After each, the
 * status is clean and every acknowledged entry is in place.
 */
import type { Test } from 'tap';
import { disasters, finale } from './disasters.js';
import { maintenance } from './maintenance.js';
import { setUp } from './set-up.js';
import { Stage } from './stage.js';

/** `isSelected` chooses among the procedures between the set-up and the final restore. */
export async function rehearse(t: Test, isSelected: (name: string) => boolean): Promise<void> {
  const stage = await Stage.plan(t);
  for (const [name, procedure] of Object.entries(setUp)) {
    await procedure(stage);
    t.pass(name);
  }
  const selected = Object.entries({ ...maintenance, ...disasters }).filter(([name]) =>
    isSelected(name),
  );
  for (const [name, procedure] of [...selected, ...Object.entries(finale)]) {
    t.comment(name);
    const startMs = performance.now();
    stage.load.start();
    await procedure(stage);
    await stage.clean();
    await stage.load.stop();
    const count = await stage.load.check();
    const seconds = Math.round((performance.now() - startMs) / 1000);
    t.ok(count > 0, `${count} entries are intact after ${seconds} s`);
  }
}

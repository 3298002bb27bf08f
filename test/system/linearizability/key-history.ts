/** One history of the key-value store: a fresh deployment meets each of its faults once, in an order that the seed decides. */
import { join } from 'node:path';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { Deployment } from './key-deployments.js';
import { deployments } from './key-deployments.js';
import { KeyWorkload } from './key-workload.js';
import type { History } from './run-history.js';

export async function runKeyHistory(
  deployment: Deployment,
  directory: string,
  seed: number,
): Promise<History & { readonly cachedReads: number }> {
  const dice = diceOf(seededRandom(seed));
  // The callers draw numbers in an order that depends on timing.
  const workload = new KeyWorkload(diceOf(seededRandom(~seed)));
  const cleanup: (() => unknown)[] = [];
  try {
    const defer = (step: () => unknown) => void cleanup.unshift(step);
    const left = Object.entries(
      await deployments[deployment]({ directory, workload, dice, defer }),
    );
    const faults: string[] = [];
    await workload.progress();
    while (left.length > 0) {
      for (const [name, inject] of left.splice(dice.below(left.length), 1)) {
        const beganMs = performance.now();
        await inject();
        await workload.progress();
        faults.push(`${name} (${Math.round(performance.now() - beganMs)} ms)`);
      }
    }
    await workload.finish();
    const { recorder, problems, cachedReads } = workload;
    const file = join(directory, 'history.jsonl');
    await recorder.save(file);
    return { file, operations: recorder.count, open: recorder.open, faults, problems, cachedReads };
  } finally {
    await workload.kill(workload.processes);
    for (const step of cleanup) await step();
  }
}

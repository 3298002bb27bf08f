/** A test that runs in the virtual time of a new cluster. */
import type { Test } from 'tap';
import t from 'tap';
import { firstSeed } from '../support/seeds.js';
import { JobCluster } from './job-cluster.js';

export function simulated(name: string, test: (t: Test, jobs: JobCluster) => Promise<void>): void {
  t.test(name, async (t) => {
    const jobs = await JobCluster.start(firstSeed);
    await jobs.run(test(t, jobs));
  });
}

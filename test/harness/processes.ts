/** Child processes that end with their test. Clusters of nodes: process-cluster.ts. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';

/** Kills the process at the end of the test and waits for it, before earlier teardowns remove its files. */
export function owned<Child extends ChildProcess>(t: Pick<Test, 'teardown'>, child: Child): Child {
  t.teardown(async () => {
    if (child.kill('SIGKILL')) await once(child, 'exit');
  });
  return child;
}

/** Child processes that end with their test. Clusters of nodes: process-cluster.ts. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Test } from 'tap';

const lastLinesMax = 8;

/** Kills the process at the end of the test and waits for it, before earlier teardowns remove its files. */
export function owned<Child extends ChildProcess>(t: Pick<Test, 'teardown'>, child: Child): Child {
  t.teardown(async () => {
    if (child.kill('SIGKILL')) await once(child, 'exit');
  });
  return child;
}

/** The end of a log file, which usually says why its process ended. */
export function lastLinesOf(logFile: string): string[] {
  return readFileSync(logFile, 'utf8').trimEnd().split('\n').slice(-lastLinesMax);
}

/** Presents the readiness of a node as the named checks of its probes. */
import { LogLogError } from '../proto/errors.js';
import { nodeState } from '../proto/node-state.js';
import type { NodeStatus } from '../proto/node-status.js';

export interface Check {
  readonly name: string;
  /** Absent if the check passes. */
  readonly problem?: string;
}

/** What a node says of itself, or why it says nothing. Undefined until its log is open. */
export type KnownStatus = NodeStatus | LogLogError | undefined;

/** These are listed even when they pass. */
const standardChecks = ['log', 'serving', 'leader', 'admitted'];

export function readinessOf(status: KnownStatus): readonly Check[] {
  if (status === undefined) {
    const waiting = 'waits for the log';
    return [
      { name: 'log', problem: 'still being opened' },
      ...['serving', 'leader', 'admitted'].map((name) => ({ name, problem: waiting })),
    ];
  }
  if (status instanceof LogLogError) {
    const unknown = 'not known';
    return [
      { name: 'log' },
      { name: 'serving', problem: status.message },
      ...['leader', 'admitted'].map((name) => ({ name, problem: unknown })),
    ];
  }
  const checks = new Map<string, Check>(standardChecks.map((name) => [name, { name }]));
  for (const { name, reason } of nodeState(status).unready)
    checks.set(name, { name, problem: reason });
  return [...checks.values()];
}

export function isPassed(checks: readonly Check[]): boolean {
  return checks.every(({ problem }) => problem === undefined);
}

/** Tells a gateway which leases a command has started, prolonged or ended. Nothing here changes the state. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { existingGroup } from './groups.js';
import type { WorkCommand, WorkResult } from './leases.js';
import { leaseEndMs } from './leases.js';
import { extendedEndMs } from './outages.js';
import { activeStreamAt } from './stream-record.js';
import { headOf, itemAt } from './work-items.js';

/** `endMs` is in log time, and 0 if the lease has ended. */
export type LeaseChange = readonly [lease: string, endMs: number];

export function writerLeases(store: KeyValues, paths: readonly string[]): LeaseChange[] {
  return paths.map((path) => {
    const { leaseEndMs: endMs, outagesMs } = activeStreamAt(store, path) ?? {};
    return [`stream ${path}`, endMs === undefined ? 0 : extendedEndMs(store, endMs, outagesMs)];
  });
}

export function workLeases(
  store: KeyValues,
  timeMs: number,
  command: WorkCommand,
  { claims }: WorkResult,
): LeaseChange[] {
  const changes: LeaseChange[] = [];
  const note = (key: string, endMs: number): number =>
    changes.push([`item ${command.name} ${key}`, endMs]);
  const endMs = timeMs + command.leaseMs;
  for (const { key, outcome } of command.settlements) note(key, outcome === 'renew' ? endMs : 0);
  for (const { key } of claims) note(key, endMs);
  if (changes.length > 0) return changes;
  // The worker may have found a lease that an outage has prolonged, and which is older than this gateway.
  const group = existingGroup(store, command);
  for (const queue of ['ready', 'suspect'] as const) {
    const head = headOf(store, group, queue);
    const item = head && itemAt(store, group, head.key);
    if (head !== undefined && item !== undefined) note(head.key, leaseEndMs(store, item) ?? 0);
  }
  return changes;
}

/** `loglog locks`: who holds each lock, and who waits for it. */
import type { Command } from 'commander';
import { formatElapsed } from '../../../common/wording.js';
import type { HeldLock, LockRequester } from '../../../records/inspector.js';
import { itemsOf } from '../../../records/inspector.js';
import type { ListOptions } from './record-command.js';
import { limitOption, printTable, recordsSubcommand, withInspector } from './record-command.js';

export function locksCommand(): Command {
  return recordsSubcommand('locks', 'loglog locks', 'loglog locks migrate')
    .summary('show who holds and awaits each lock')
    .description(
      'Print the holder and the waiters of each lock, with their processes. ' +
        'The lock of a process that has exited is released when its lease ends.',
    )
    .argument('[prefix]', 'list only locks whose names start with it')
    .addOption(limitOption('locks'))
    .action((prefix = '', options: ListOptions) =>
      withInspector(options, (inspector) =>
        printTable(
          itemsOf((after) => inspector.listLocks(prefix, after)),
          options,
          {
            titles: ['lock', 'role', 'process', 'lease left', 'fence'],
            none: prefix === '' ? 'no lock is held' : `no lock with the prefix ${prefix} is held`,
            leftCount: 3,
            rows: lockRows,
          },
        ),
      ),
    );
}

function lockRows({ name, holder, waiters, waiterCount }: HeldLock): string[][] {
  const rows = [
    [name, 'holder', ...cellsOf(holder)],
    ...waiters.map((waiter) => [name, 'waiter', ...cellsOf(waiter)]),
  ];
  const others = waiterCount - waiters.length;
  return others === 0 ? rows : [...rows, [name, 'waiter', `(${others} more)`]];
}

function cellsOf({ process: who, leaseLeftMs, fence }: LockRequester): string[] {
  const described = who && `${who.program} (process ${who.pid} on ${who.host})`.trim();
  return [described ?? 'unknown, or exited', formatElapsed(leaseLeftMs), String(fence)];
}

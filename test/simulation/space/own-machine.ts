/** An application's machine beside the streams of a SmallCluster. */
import { quiet } from '../../../common/logger.js';
import type { Command, MachineOptions } from '../../../index.js';
import { Machine } from '../../../index.js';
import type { SmallCluster } from './small-cluster.js';
import { KiB } from './small-cluster.js';

/** `-KEY` deletes a key. Any other command is stored under its first word. */
export function apply({ command, store }: Command): string {
  const [key = ''] = command.toString('latin1', 0, 16).split(' ');
  if (key.startsWith('-')) store.delete(key.slice(1));
  else store.set(key, command);
  return key;
}

export const valueOf = (key: string): Buffer => Buffer.alloc(64 * KiB, `${key} `);

/** As a remote client, with its store on another disk. */
export function openOwn(
  small: SmallCluster,
  options: Partial<MachineOptions<string>> = {},
): Promise<Machine<string>> {
  return Machine.open(small.cluster.client('own'), {
    name: 'own',
    apply,
    logger: quiet,
    ...options,
  });
}

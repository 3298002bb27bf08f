/** Commands that a message suggests. */
import { resolve } from 'node:path';
import { commandLine } from '../serve/local-cluster.js';
import type { ClusterOptions } from './command-options.js';

/** Names the target even if it was the default, because an offset means something else in another cluster. */
export function commandOnTarget(
  args: readonly string[],
  { data, cluster }: ClusterOptions,
): string {
  const target = data === undefined ? ['--cluster', cluster.join(',')] : ['--data', resolve(data)];
  return commandLine([...args, ...target]);
}

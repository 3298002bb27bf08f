/** Where a node keeps the stores of its shards. */
import { join } from 'node:path';

export const shardStoresName = 'shards';

/** `streams` is the store of the reserved log. Each subdirectory of the result is named after the id of its log. */
export function shardStoresIn(streams: string): string {
  return join(streams, shardStoresName);
}

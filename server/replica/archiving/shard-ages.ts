/**
 * A shard is created with the archive retention age of the default log. The catalogue records it, so neither an upgrade
 * nor a changed option deletes anything from an existing shard; the leader reports the difference instead.
 */
import { formatDuration } from '../../../common/parse/duration.js';
import type { Catalogue } from '../../log/catalogue.js';
import { isLive } from '../../log/catalogue.js';

/** Names the shards that have another age than `ageMs`, with the remedy. */
export function shardAgeProblem(catalogue: Catalogue, ageMs: number): string | undefined {
  if (ageMs === Infinity) return undefined;
  const names = catalogue
    .filter((record) => record.owner === 'streams' && isLive(record))
    .filter(({ retention }) => retention.archiveRetainAgeMs !== ageMs)
    .map(({ name }) => name);
  const [first] = names;
  if (first === undefined) return undefined;
  const age = formatDuration(ageMs);
  const shards = names.length === 1 ? `shard ${first} does` : `shards ${names.join(', ')} do`;
  return (
    `${shards} not have the archive retention age of the other streams, ${age}; ` +
    `run 'loglog logs retain ${first} --archive-retain-age ${age}'${names.length === 1 ? '' : ' and the same for each'}, ` +
    `or pass archiveRetainAgeMs: ${ageMs} to client.logs.retain`
  );
}

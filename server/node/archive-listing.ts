/** A node's account of an archive, for an erasure (proto/erasure.ts). */
import type { ArchivedPrefix, ArchiveListing, ListingRequest } from '../../proto/erasure.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { mapConcurrently } from '../archive/bucket.js';
import { ObjectNames } from '../archive/object-names.js';
import type { ObjectStore } from '../archive/object-store.js';
import type { Identity } from '../identity/identity.js';
import { decodeManifest } from '../log/backup-manifest.js';
import type { Replica } from '../replica/replica.js';
import type { LogHost } from './logs/log-host.js';

/** The prefix that the log records, and then the one that it uploads to. They differ until a restored log has copied its objects. */
export function prefixesOf({ control: { store }, identity }: Replica): string[] {
  const { archive } = store.committed;
  if (archive === null) return [];
  return [archive.lineage, identity.lineage].map(
    (lineage) =>
      `${archive.url}/${new ObjectNames({ clusterId: identity.clusterId, lineage }).prefix}`,
  );
}

export async function listArchive(
  { archives, defaultLog }: LogHost,
  { archive: url }: ListingRequest,
  signal: AbortSignal,
): Promise<ArchiveListing> {
  // A client must not make the node use its credentials or its file system elsewhere.
  if (!(await archives.list()).includes(url))
    throw new LogLogError('INVALID_ARGUMENT', 'the cluster has never had an archive at that URL');
  try {
    const { identity } = defaultLog;
    const { store } = await defaultLog.control.buckets.open(
      { url, lineage: identity.lineage },
      signal,
    );
    const prefixes = await ownPrefixesIn(store, identity, signal);
    // Policies from before 0.14.0 lack the permission, and some stores lack the call.
    const isVersioned =
      store.isVersioned === undefined
        ? false
        : await store.isVersioned(signal).catch(() => undefined);
    return { prefixes, isVersioned };
  } catch (error) {
    if (signal.aborted) throw error;
    return { prefixes: [], problem: asLogLogError(error).message };
  }
}

interface Found extends ArchivedPrefix {
  readonly clusterId: string;
  /** The name of the object. */
  readonly manifest: string;
}

/**
 * Clusters of different names can share an archive. A named log has a cluster ID of its own, so only the name in its manifest
 * ties it to this cluster, which may have had another name before a restore.
 */
async function ownPrefixesIn(
  store: ObjectStore,
  identity: Identity,
  signal: AbortSignal,
): Promise<ArchivedPrefix[]> {
  const found = await prefixesIn(store, signal);
  const names = await mapConcurrently(found, ({ manifest }) =>
    clusterNameIn(store, manifest, signal),
  );
  const ownNames = new Set(names.filter((_, at) => found[at]?.clusterId === identity.clusterId));
  // A prefix without a readable manifest may be ours.
  ownNames.add(identity.clusterName).add(undefined);
  return found
    .filter((_, at) => ownNames.has(names[at]))
    .map(({ url, firstOffset }) => ({ url, firstOffset }));
}

async function clusterNameIn(
  store: ObjectStore,
  manifest: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const bytes = await store.get(manifest, undefined, signal);
  try {
    return bytes && decodeManifest(bytes, manifest).clusterName;
  } catch {
    return undefined;
  }
}

async function prefixesIn(store: ObjectStore, signal: AbortSignal): Promise<Found[]> {
  const prefixes = new Map<string, Found>();
  for (const { name: path } of await store.list('', signal)) {
    const [log = ''] = /^logs\/[^/]+\//.exec(path) ?? [];
    const name = path.slice(log.length);
    const names = ObjectNames.of(name);
    const object = names?.parse(name);
    if (names === undefined || (object?.type !== 'segment' && object?.type !== 'tail')) continue;
    const url = `${store.url}/${log}${names.prefix}`;
    const firstOffset = Math.min(object.offset, prefixes.get(url)?.firstOffset ?? Infinity);
    prefixes.set(url, {
      url,
      firstOffset,
      clusterId: names.clusterId,
      manifest: log + names.manifest,
    });
  }
  return [...prefixes.values()];
}

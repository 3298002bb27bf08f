/**
 * The file `sites` records where the runs of a backup have found their cluster. A restored cluster has the ID of the
 * original, so only its location tells a restore in place from a second copy, such as one for staging.
 *
 * | a run finds another lineage                        | result                                                       |
 * | -------------------------------------------------- | ------------------------------------------------------------ |
 * | at a recorded site                                 | it was restored in place, and continues the backup           |
 * | elsewhere, and the original is still on this host  | the run is refused                                           |
 * | elsewhere otherwise                                | the backup is set aside, and the original can take it back   |
 */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import { lineagesDiffer } from '../../proto/lineage.js';
import type { Disk } from '../disk/disk.js';
import { encodeEnvelope, readEnvelope, replaceFile } from '../disk/json-file.js';
import { loadIdentity } from '../identity/identity.js';
import { isCorruption } from './backup-check.js';
import { earlierHistories } from './backup-replacement.js';

const fileName = 'sites';
const format = { kind: 'sites', version: 1 } as const;

/** Each volume snapshot can have a new path. The oldest sites are forgotten. */
const sitesMax = 32;

export interface FileOwner {
  readonly uid: number;
  readonly gid: number;
}

export interface Site {
  /** The name of the host that ran the command. */
  readonly host: string;
  /** A `stopped` data directory may be a volume snapshot; a `running` one is the application's own. */
  readonly type: 'cluster' | 'running' | 'stopped';
  /** The addresses of the cluster as they were given, or the real path of the data directory. */
  readonly location: string;
  /** The owner of the data directory. */
  readonly owner?: FileOwner;
  /** The node of the data directory. Absent before 0.13.0. */
  readonly nodeId?: string;
}

/** The cluster that a run backs up. */
export interface Claimant {
  readonly clusterId: string;
  /** The lineage of the default log. Nodes of early releases do not report it. */
  readonly lineage: number | undefined;
  readonly site: Site;
  readonly members: readonly string[];
}

export interface SitesRecord {
  readonly lineage: number | undefined;
  /** The members at the last run. A log records them only once they have changed. Absent before 0.13.0. */
  readonly members?: readonly string[];
  /** Where that lineage was found, the latest last. */
  readonly sites: readonly Site[];
  /** The sites of the lineages that it has displaced from elsewhere. Absent if they are unknown. */
  readonly displaced?: readonly Site[] | undefined;
}

/** What a run may do to the backup of another lineage. */
export interface Claim {
  /** Whether a new lineage may be appended to the backup, which then cannot be restored without it. */
  readonly mayExtend: boolean;
  /** Whether a lineage that was displaced may take the directory back. */
  readonly mayReturn: boolean;
  /** Whether an application may take the directory back from a copy of its files, which the last run has read. */
  readonly mayReplaceFork?: boolean;
}

/** Releases before 0.11.0 do not write the file. A corrupt one counts as missing, which never loses a backup. */
export async function loadSites(disk: Disk, backup: string): Promise<SitesRecord | undefined> {
  try {
    return (await readEnvelope(disk, join(backup, fileName), format)) as SitesRecord | undefined;
  } catch (error) {
    if (isCorruption(error)) return undefined;
    throw error;
  }
}

/** Writes nothing. Throws WRONG_CLUSTER. */
export async function claimBackup(disk: Disk, backup: string, claimant: Claimant): Promise<Claim> {
  const { lineage, site } = claimant;
  const record = await loadSites(disk, backup);
  if (record === undefined) return { mayExtend: false, mayReturn: true };
  const isRunning = site.type !== 'stopped';
  const { sites, displaced } = record;
  if (!lineagesDiffer(record.lineage, lineage)) {
    const mayReplaceFork =
      site.type === 'running' && includes(sites, site) && !includes(sites.slice(-1), site);
    return { mayExtend: true, mayReturn: isRunning, mayReplaceFork };
  }
  if (includes(sites, site)) return { mayExtend: true, mayReturn: true };
  if (displaced === undefined || includes(displaced, site))
    return { mayExtend: false, mayReturn: true };
  await checkOriginalIsGone(disk, backup, record, claimant);
  return { mayExtend: false, mayReturn: isRunning && displaced.length > 0 };
}

/** Records the claimant, once the backup has its default log. `kept` is what this run has set aside. The caller holds the lock. */
export async function recordSite(
  disk: Disk,
  backup: string,
  { lineage, site, members }: Claimant,
  kept: string | undefined,
): Promise<void> {
  const earlier = await earlierHistories(disk, backup);
  const old = (await loadSites(disk, backup)) ?? {
    lineage,
    sites: [],
    displaced: earlier.length === 0 ? [] : undefined,
  };
  const isTakeover = lineagesDiffer(old.lineage, lineage) && !includes(old.sites, site);
  // The site of a fork that was set aside is forgotten, so that it cannot take the directory back in turn.
  const endsFork = old.lineage === lineage && earlier.some((name) => join(backup, name) === kept);
  const others = endsFork
    ? []
    : old.sites.filter((each) => each.type !== site.type || !includes([each], site));
  const record: SitesRecord = isTakeover
    ? { lineage, sites: [site], displaced: displacedBy(site, old) }
    : { lineage, sites: [...others, site].slice(-sitesMax), displaced: old.displaced };
  await replaceFile(disk, backup, fileName, [encodeEnvelope(format, { ...record, members })]);
}

/** An original that has returned is undisputed again. */
function displacedBy(site: Site, { sites, displaced }: SitesRecord): Site[] | undefined {
  if (displaced === undefined) return undefined;
  return includes(displaced, site) ? [] : [...displaced, ...sites].slice(-sitesMax);
}

async function checkOriginalIsGone(
  disk: Disk,
  backup: string,
  { lineage, sites }: SitesRecord,
  { clusterId, site }: Claimant,
): Promise<void> {
  // Among several sites, the stopped ones may be snapshots, which outlive a restore.
  const originals = sites.filter(
    ({ type }) => type === 'running' || (type === 'stopped' && sites.length === 1),
  );
  for (const { location } of originals.filter(({ host }) => host === site.host)) {
    const identity = await loadIdentity(disk, location).catch(() => undefined);
    if (identity?.clusterId !== clusterId || identity.lineage !== lineage) continue;
    const message =
      `${backup} has the backup of ${location}, and ${site.location} is another copy of that cluster; ` +
      `use another backup directory, or move ${location} aside if it is no longer in use`;
    throw new LogLogError('WRONG_CLUSTER', message);
  }
}

function includes(sites: readonly Site[], { host, location }: Site): boolean {
  return sites.some((each) => each.host === host && each.location === location);
}

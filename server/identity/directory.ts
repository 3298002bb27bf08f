/**
 * Opens a node's data directory, or creates one for a new cluster or a replaced node. In a cluster of
 * several nodes, a node that has lost its directory, identity or hard state rejoins as a new
 * incarnation, which neither votes nor acknowledges until the others have admitted it: a node that
 * went on with an empty directory could vote twice in one term, or count as a copy of entries that
 * it no longer has. A single node does not start then, since nobody else has what it lost.
 *
 * Until that admission, the identity of a node without a log is provisional. A wrong address may have led it to another
 * cluster, or given it the ID of another node, so each start looks for the cluster again.
 */
import { join } from 'node:path';
import type { Clock, RandomSource } from '../../common/clock.js';
import { isPlaceholder } from '../../common/ignore-file.js';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { DiskSpace } from '../disk/disk-space.js';
import { releaseBallastIfFull } from '../disk/reserve-file.js';
import { waitingDisk } from '../disk/waiting-disk.js';
import { isSameCluster } from './founding.js';
import { HardState } from './hard-state.js';
import type { Membership, Neighbours } from './bootstrap.js';
import { bootstrap } from './bootstrap.js';
import type { ClusterDefinition, Identity } from './identity.js';
import { isRestored, loadIdentity, repairIdentity, saveIdentity } from './identity.js';
import { peersFileName } from './peers-file.js';
import { labelFileName, replicasDirectoryName } from './replica-label.js';
import { asText } from '../disk/json-file.js';
import { createSlots, readSlots } from '../disk/slot-file.js';
import { segmentsIn } from '../log/segment.js';
import type { LogSettings } from '../settings/log-settings.js';
import { invalid } from '../settings/host-port.js';
import { defaults } from '../settings/options.js';
import { neededSpace } from '../disk/reserved-space.js';
import { firstIncarnation } from '../raft/types.js';
import type { PeerState } from '../raft/types.js';

export interface DirectoryEnvironment {
  readonly random: RandomSource;
  readonly clock: Clock;
  readonly neighbours: Neighbours;
  /** The peer protocol version at which a new cluster begins; simulations lower it. */
  readonly bootstrapVersion?: number | undefined;
  /** Called with the reason when the disk is full, and with null when it has space again, until the replica takes over. */
  readonly onStalled?: (reason: string | null) => void;
}

interface Opened {
  readonly identity: Identity;
  readonly hardState: HardState;
}

/**
 * The number of a disk that has no identity yet. It is gone before the node makes its first promise: a node
 * that has lost its identity must not pass for one that has promised nothing.
 */
const diskIdFormat = { fileName: 'disk-id', magic: 'LLdi', version: 1 } as const;

const diskIdBytes = 16;

const emptyDirectory = 'the data directory is empty';
const missingIdentity = 'there is a log, but the identity is missing';

/** The last resort of a node whose log no other node has. */
export const salvageAdvice =
  "keep the directory, and build a new cluster from its stores with 'loglog salvage'";

/** The directories of the stores that an application or gateway keeps in a data directory. */
const storeNames: ReadonlySet<string> = new Set(['streams', 'jobs']);

/** What an interrupted creation may have left behind. */
const leftovers = new Set([
  diskIdFormat.fileName,
  'hard-state',
  'truncation',
  'durable-end',
  'log',
  'lock',
  labelFileName,
  replicasDirectoryName,
  peersFileName,
]);

/** The hard state of an incarnation that has promised nothing yet. */
const noPromises = { term: 0, vote: null, admitted: null } as const;

export class Directory {
  readonly hardState: HardState;
  /** Waits for space. All files of the replica are changed through it. */
  readonly disk: Disk;
  /** Reports and ends those waits. */
  readonly space: DiskSpace;
  /** A random number of this process, and the term that was on disk when it started. */
  readonly #process: Pick<PeerState, 'process' | 'startTerm'>;
  readonly #path: string;
  readonly #random: RandomSource;
  #identity: Identity;

  constructor(
    disk: Disk,
    space: DiskSpace,
    path: string,
    { identity, hardState }: Opened,
    random: RandomSource,
  ) {
    this.hardState = hardState;
    this.disk = disk;
    this.space = space;
    this.#path = path;
    this.#random = random;
    this.#identity = identity;
    this.#process = { process: drawNumber(random), startTerm: hardState.term };
  }

  /**
   * What this node tells its peers in each handshake. `durableOffset` is null until the log is
   * open, because the node cannot tell yet how much of it survived.
   */
  peerState(durableOffset: number | null): PeerState {
    const { incarnation } = this.#identity;
    return { incarnation, ...this.#process, term: this.hardState.term, durableOffset };
  }

  /** As it is on disk; `renew` changes the incarnation. */
  get identity(): Identity {
    return this.#identity;
  }

  /** Whether this incarnation may vote and acknowledge. */
  get admitted(): boolean {
    return this.hardState.admitted === this.#identity.incarnation;
  }

  /**
   * Turns this node into a new incarnation, which is durable and not admitted when this resolves.
   * The term stays, the vote is dropped. The caller saves nothing to the hard state meanwhile.
   * Throws DiskError.
   */
  async renew(): Promise<number> {
    const incarnation = drawIncarnation(this.#random);
    const identity = { ...this.#identity, incarnation };
    await saveIdentity(this.disk, this.#path, identity);
    this.#identity = identity;
    await this.hardState.save(this.hardState.term, null, null);
    return incarnation;
  }
}

/**
 * The caller holds the directory's lock. Waits for disk space, and for other nodes if this one has no identity.
 * Throws DIRECTORY_NOT_EMPTY, CONFIG_INVALID, WRONG_*, DATA_CORRUPT, FORMAT_UNKNOWN and DISK_FAILED.
 */
export async function openDirectory(
  given: Disk,
  settings: LogSettings,
  environment: DirectoryEnvironment,
): Promise<Directory> {
  const { directory } = settings;
  const space = spaceForStart(given, settings, environment);
  const disk = waitingDisk(given, space);
  const found = await valueOrCorruption(loadIdentity(disk, directory));
  if (!(found instanceof LogLogError) && found?.isRetired === true) {
    const reason = `the recovery of ${directory} did not finish; run 'loglog recover' again`;
    throw new LogLogError('FORMAT_UNKNOWN', reason);
  }
  const opened =
    found === undefined || found instanceof LogLogError || !(await isBinding(disk, settings, found))
      ? await create(disk, settings, environment, found)
      : await open(disk, settings, environment, found);
  await forgetDiskId(disk, directory);
  const { nodeId, incarnation: _, ...cluster } = opened.identity;
  const answer = { ...cluster, nodeId, phase: 'member' } as const;
  const { neighbours } = environment;
  if (await isProvisional(disk, directory, opened.identity)) {
    neighbours.announce({ ...answer, isProvisional: true });
    opened.hardState.onAdmitted = () => neighbours.announce(answer);
  } else neighbours.announce(answer);
  return new Directory(disk, space, directory, opened, environment.random);
}

/** Whether the node has joined a cluster that has not accepted it. It has then promised and stored nothing. */
export async function isProvisional(
  disk: Disk,
  directory: string,
  { incarnation }: Identity,
): Promise<boolean> {
  if (incarnation === firstIncarnation || (await hasLog(disk, directory))) return false;
  const hardState = await valueOrCorruption(HardState.peek(disk, directory));
  return !(hardState instanceof LogLogError) && hardState.admitted !== incarnation;
}

/** A node without peers would bootstrap a second cluster, and the catalogue gives a named log its identity. */
async function isBinding(disk: Disk, settings: LogSettings, found: Identity): Promise<boolean> {
  if (settings.name !== undefined || isAlone(settings)) return true;
  return !(await isProvisional(disk, settings.directory, found));
}

function spaceForStart(
  disk: Disk,
  { name, directory, logger, segmentBytesMax = defaults.segmentBytesMax }: LogSettings,
  { clock, onStalled }: DirectoryEnvironment,
): DiskSpace {
  const space = new DiskSpace(clock, (reason) => {
    onStalled?.(reason);
    if (reason === null) return;
    logger.warn(
      { reason: `${reason}; ${neededSpace(segmentBytesMax)}` },
      'disk is full; waiting for space to start',
    );
    // If this fails too, only the operator can free space.
    releaseBallastIfFull(disk, directory).catch(() => undefined);
  });
  // A named log reports that it cannot start, and is opened again later (hosted-replica.ts).
  space.waits = name === undefined;
  return space;
}

/** Whether the directory, if there is one, can be this node's. Writes nothing. Throws as `openDirectory` does. */
export async function checkDirectory(disk: Disk, settings: LogSettings): Promise<void> {
  const { directory } = settings;
  const found = await loadIdentity(disk, directory);
  if (found !== undefined) {
    if (await isBinding(disk, settings, found)) checkIdentity(found, settings);
  } else if ((await disk.lengthOf(directory)) !== undefined && !(await hasLog(disk, directory))) {
    await checkEmpty(disk, directory, leftovers);
  }
}

async function open(
  disk: Disk,
  settings: LogSettings,
  { random }: DirectoryEnvironment,
  found: Identity,
): Promise<Opened> {
  const { directory } = settings;
  checkIdentity(found, settings);
  await repairIdentity(disk, directory);
  const hardState = await valueOrCorruption(HardState.open(disk, directory));
  if (!(hardState instanceof LogLogError)) return { identity: found, hardState };
  if (isAlone(settings)) {
    const log = settings.name === undefined ? '' : ` --log ${settings.name}`;
    const message = `${hardState.message}; the log is not affected; to continue with it, run 'loglog recover${log}'`;
    throw new LogLogError('DATA_CORRUPT', message, { cause: hardState });
  }
  const identity = { ...found, incarnation: drawIncarnation(random) };
  warnOfRejoin(settings, identity.incarnation, hardState.message);
  // The new incarnation is on disk before the old promises are given up. The other way round, a
  // crash in between would bring the node back as the old incarnation without its votes. The
  // cluster still admits that one, so it could vote a second time in a term.
  await saveIdentity(disk, directory, identity);
  return { identity, hardState: await HardState.create(disk, directory, noPromises) };
}

/** A directory whose identity is missing, corrupt or provisional: of a new cluster, or of a replaced node. */
async function create(
  disk: Disk,
  settings: LogSettings,
  environment: DirectoryEnvironment,
  found: Identity | LogLogError | undefined,
): Promise<Opened> {
  const { directory, id: nodeId, logger } = settings;
  const [corruption, provisional] = found instanceof LogLogError ? [found] : [undefined, found];
  const loss =
    corruption?.message ?? ((await hasLog(disk, directory)) ? missingIdentity : undefined);
  if (loss !== undefined && isAlone(settings)) {
    throw new LogLogError(
      'DATA_CORRUPT',
      `data directory ${directory}: ${loss}; if this is a backup, use loglog restore, ` +
        'and otherwise restore the file "identity" from a copy of the directory; without either, ' +
        salvageAdvice,
    );
  }
  if ((loss ?? provisional) === undefined) await checkEmpty(disk, directory, leftovers);
  const mayFound = loss === undefined && settings.members.length > 0;
  const diskId = mayFound ? await keptDiskId(disk, directory, environment.random) : null;
  const definition = definitionOf(settings);
  const membership = await bootstrap({ ...environment, nodeId, definition, diskId, logger });
  checkCluster(membership.cluster, settings, 'the running cluster');
  if (membership.as === 'replaced') {
    // The leader may already have ordered the admission of that incarnation.
    if (provisional?.nodeId === nodeId && isSameCluster(provisional, membership.cluster))
      return open(disk, settings, environment, provisional);
    const reason = loss ?? emptyDirectory;
    return replace(disk, settings, environment, membership, reason);
  }
  const admitted = provisional === undefined ? firstIncarnation : null;
  const hardState = await HardState.create(disk, directory, { ...noPromises, admitted });
  // This does not admit the provisional identity, which has another incarnation.
  if (admitted === null) await hardState.save(0, null, firstIncarnation);
  // Last, because a directory with an identity counts as complete.
  const identity = { ...membership.cluster, nodeId, incarnation: firstIncarnation };
  await saveIdentity(disk, directory, identity);
  return { identity, hardState };
}

/**
 * Joins as a new incarnation. A log stays, because its chain proves which cluster it belongs to. So does a
 * readable hard state: its promises are those of another incarnation.
 */
async function replace(
  disk: Disk,
  settings: LogSettings,
  { random }: DirectoryEnvironment,
  { cluster, isNewcomer }: Membership,
  reason: string,
): Promise<Opened> {
  const { directory, id: nodeId } = settings;
  const identity = { ...cluster, nodeId, incarnation: drawIncarnation(random) };
  if (isNewcomer && reason === emptyDirectory && settings.name === undefined)
    settings.logger.info({ directory }, 'joining the cluster as a new node');
  else warnOfRejoin(settings, identity.incarnation, reason);
  const found = await valueOrCorruption(HardState.open(disk, directory));
  const hardState =
    found instanceof LogLogError ? await HardState.create(disk, directory, noPromises) : found;
  await saveIdentity(disk, directory, identity);
  return { identity, hardState };
}

function isAlone({ members }: LogSettings): boolean {
  return members.length === 1;
}

function definitionOf({ clusterName, members, segmentBytesMax }: LogSettings): ClusterDefinition {
  return {
    clusterName,
    members,
    segmentBytesMax: segmentBytesMax ?? defaults.segmentBytesMax,
  };
}

/** The number that this disk has had since the node first started on it. */
async function keptDiskId(disk: Disk, directory: string, random: RandomSource): Promise<string> {
  if ((await disk.lengthOf(join(directory, diskIdFormat.fileName))) !== undefined) {
    const kept = await valueOrCorruption(readSlots(disk, directory, diskIdFormat));
    if (!(kept instanceof LogLogError)) return asText(kept, 'the disk id');
  }
  const drawn = random.bytes(diskIdBytes).toString('hex');
  await createSlots(disk, directory, diskIdFormat, drawn);
  return drawn;
}

async function forgetDiskId(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, diskIdFormat.fileName);
  if ((await disk.lengthOf(path)) === undefined) return;
  await disk.remove(path);
  await disk.syncDirectory(directory);
}

/** 2 to 2^48 - 1, at random: almost certainly no earlier incarnation had it. */
export function drawIncarnation(random: RandomSource): number {
  return Math.max(firstIncarnation + 1, drawNumber(random));
}

/** Below 2^48, at random. */
export function drawNumber(random: RandomSource): number {
  return random.bytes(6).readUIntLE(0, 6);
}

function warnOfRejoin(settings: LogSettings, incarnation: number, reason: string): void {
  const { logger, directory, name } = settings;
  // This is how every replica of a named log but the first one starts.
  if (name !== undefined && reason === emptyDirectory) return;
  logger.warn(
    { directory, incarnation, reason },
    'joining as a new incarnation; it does not vote until the cluster has admitted it',
  );
}

/** The value, or the error if what is on disk is corrupt. */
async function valueOrCorruption<Value>(value: Promise<Value>): Promise<Value | LogLogError> {
  try {
    return await value;
  } catch (error) {
    if (error instanceof LogLogError && error.code === 'DATA_CORRUPT') return error;
    throw error;
  }
}

async function hasLog(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(segmentsIn(directory))).length > 0;
}

/** Begins the names of the directories to which `loglog reset` moves the files of a node. */
export const setAsidePrefix = 'set-aside';

/** Whether an empty data directory may have this file. */
export function isIgnoredFile(name: string): boolean {
  return (
    isPlaceholder(name) ||
    name.startsWith(setAsidePrefix) ||
    /^lock\.(sibling|[0-9a-f]{16})$|^(socket|disk-id)$|\.unfinished$/.test(name)
  );
}

/** `known` may be there. Throws DIRECTORY_NOT_EMPTY. */
export async function checkEmpty(
  disk: Disk,
  directory: string,
  known: ReadonlySet<string>,
): Promise<void> {
  const names = await disk.list(directory);
  const stranger = names.find((name) => !known.has(name) && !isIgnoredFile(name));
  if (stranger === undefined) return;
  if (
    names.includes('n1') &&
    (await loadIdentity(disk, join(directory, 'n1')).catch(() => undefined))
  ) {
    const renaming = directory.endsWith('loglog-data')
      ? ', or stop that cluster and rename its directory to loglog-dev, where it is found too'
      : '';
    const reason = `${directory} contains n1, the data directory of a node, as 'loglog dev' creates it; choose another directory with --data, LOGLOG_DATA or the option directory${renaming}`;
    throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
  }
  const kept = names.includes(replicasDirectoryName)
    ? `, and keep ${replicasDirectoryName}/ if it holds named logs`
    : '';
  const stores = names.some((name) => storeNames.has(name))
    ? `; if no other node or backup has its streams and jobs, ${salvageAdvice}`
    : '';
  const reason = `${directory} contains ${stranger}; use an empty directory${kept}${stores}`;
  throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
}

function checkIdentity(found: Identity, settings: LogSettings): void {
  const { id, directory, clusterName } = settings;
  if (found.nodeId !== id) {
    throw new LogLogError(
      'WRONG_NODE',
      `data directory ${directory} belongs to node ${found.nodeId}, but this is ${id}; ` +
        `check --id and --data; ${keepingId(found)}${restoreAdvice(found, settings)}`,
    );
  }
  if (found.clusterName !== clusterName) {
    throw new LogLogError(
      'WRONG_CLUSTER',
      `data directory ${directory} belongs to cluster ${found.clusterName}, but this is a node of ` +
        `${clusterName}; check --cluster-name and --data; ${keepingName(found)}${restoreAdvice(found, settings)}`,
    );
  }
  checkCluster(found, settings, `the cluster in ${directory}`);
}

/** The directory may be the only copy, so this precedes any advice to move it aside. */
export function keepingId({ nodeId }: Identity): string {
  return `to keep its data, run as ${nodeId}: set LOGLOG_ID=${nodeId}, and list this host as ${nodeId} if there are peers`;
}

export function keepingName({ clusterName }: Identity): string {
  return `to keep its data, set LOGLOG_CLUSTER_NAME=${clusterName}`;
}

/** `loglog restore` takes the names from the backup by default. Empty unless the cluster was restored or recovered. */
export function restoreAdvice(
  identity: Identity,
  { id, clusterName }: Pick<LogSettings, 'id' | 'clusterName'>,
): string {
  if (!isRestored(identity)) return '';
  return (
    `; if you have just restored it, move it aside and repeat the restore with '--id ${id} --cluster-name ${clusterName}', ` +
    `unless other nodes have the data: then start ${id} with an empty directory`
  );
}

function checkCluster(found: ClusterDefinition, settings: LogSettings, what: string): void {
  const { segmentBytesMax } = settings;
  if (segmentBytesMax !== undefined && segmentBytesMax !== found.segmentBytesMax) {
    throw invalid(
      `${what} was created with segmentBytesMax ${found.segmentBytesMax}, which cannot change ` +
        `to ${segmentBytesMax}; leave out --segment-bytes`,
    );
  }
}

/** `loglog verify` for the default log, one named log or all logs of an archive, a backup or a stopped node. */
import { join, relative } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import { hasIdentity } from '../identity/identity.js';
import type { LogRecord } from '../log/catalogue.js';
import { findRecord, logsInCatalogue } from '../log/catalogue.js';
import type { SourceEnvironment } from './archive-source.js';
import { isCorruption } from './backup-check.js';
import { enclosingBackup } from './backup-replacement.js';
import type { Track } from './log-sources.js';
import { missingLogReason, otherLog, sourceAt, storedLogs, untracked } from './log-sources.js';
import { endsBeforeRole, endsBeforeRoleError } from './machine-logs.js';
import type { StoredLog } from './named-logs.js';
import { logLocation, selectLog } from './named-logs.js';
import type { FoundCut } from './restored-cut.js';
import { describeLaterWrites } from './restored-cut.js';
import type { Examined, OnProgress, VerifyReport } from './verify-directory.js';
import { examineDirectory } from './verify-directory.js';

export interface VerifyOptions {
  /** With `verifyAll`, a lineage of the default log. */
  readonly lineage?: number | undefined;
  readonly track?: Track;
}

export interface VerifiedLog {
  /** Undefined for the default log. */
  readonly log: string | undefined;
  readonly location: string;
  /** One per lineage. None if the log is missing or could not be read. */
  readonly reports: readonly VerifyReport[];
  /** The named logs that are placed on other nodes. Empty for a named log. */
  readonly unchecked: readonly string[];
  /** Undefined only if the log was checked and is intact. */
  readonly error: Error | undefined;
  readonly warning?: string;
}

export async function verifyDefaultLog(
  environment: SourceEnvironment,
  source: string,
  options: VerifyOptions = {},
): Promise<VerifiedLog> {
  return resultOf(undefined, source, await examine(environment, source, options));
}

/** `wanted` is a name or a key. */
export async function verifyNamedLog(
  environment: SourceEnvironment,
  source: string,
  wanted: string,
  options: VerifyOptions = {},
): Promise<VerifiedLog> {
  const log = selectLog(await storedLogs(environment, source), wanted, source);
  return verifyStored(environment, source, log, options);
}

/** Yields the default log, and then each log that its catalogue lists or the source has. One failure skips no other log. */
export async function* verifyAll(
  environment: SourceEnvironment,
  source: string,
  options: VerifyOptions = {},
): AsyncGenerator<VerifiedLog> {
  // The logs of a running cluster only grow, so the cut is read first. Any other failure recurs below, or is the choice of a lineage.
  const cut = await sourceAt(source)
    .findCut(environment, options.lineage)
    .catch((error: unknown) => (isCorruption(error) ? error : undefined));
  let examined: Examined[] = [];
  const root = await orFailed(environment, undefined, source, async () => {
    examined = await examine(environment, source, options);
    return resultOf(undefined, source, examined);
  });
  for await (const verified of withNamedLogs(environment, source, { root, examined }, options))
    yield withCut(verified, source, cut);
}

/** A restore ends each log at the cut, so this finds the loss of an end, which the log alone does not reveal. */
function withCut(
  verified: VerifiedLog,
  source: string,
  found: FoundCut | Error | undefined,
): VerifiedLog {
  if (found === undefined || verified.error !== undefined) return verified;
  const { log, location, reports } = verified;
  if (found instanceof Error) return log === undefined ? { ...verified, error: found } : verified;
  const wanted = (found.skipped?.cut ?? found).logs.find(({ name }) => name === log);
  const report = reports.find(
    ({ clusterId, lineage }) =>
      clusterId === wanted?.clusterId && (lineage ?? wanted.lineage) === wanted.lineage,
  );
  if (wanted !== undefined && report !== undefined && report.endOffset < wanted.end) {
    const reason = `${location} ends at ${report.endOffset}, but the newest cut needs it up to ${wanted.end}`;
    return { ...verified, error: new LogLogError('DATA_CORRUPT', reason) };
  }
  if (log !== undefined || !found.isFarBehind) return verified;
  const warning = `${describeLaterWrites(source, found)}; a restore would need --until cut or --until end`;
  return { ...verified, warning };
}

/** Returns the report of the default log, to whose problems those of the named logs are added. */
export async function verifyWholeDirectory(
  environment: SourceEnvironment,
  directory: string,
  onProgress: OnProgress = () => {},
): Promise<VerifyReport> {
  const own = await examineDirectory(environment.disk, directory, onProgress, environment.signal);
  const checked = { root: resultOf(undefined, directory, [own]), examined: [own] };
  const track: Track = (work) => work(onProgress);
  const problems = [...own.report.problems];
  for await (const verified of withNamedLogs(environment, directory, checked, { track })) {
    const { log, location, reports, error } = verified;
    if (log === undefined || error === undefined) continue;
    const found = reports.flatMap((report) => report.problems);
    if (found.length === 0) found.push({ file: '', offset: 0, reason: error.message });
    const path = relative(directory, location);
    problems.push(...found.map((problem) => ({ ...problem, file: join(path, problem.file) })));
  }
  return { ...own.report, ok: problems.length === 0, problems };
}

/** Yields the result of the default log, and then verifies each named log. */
async function* withNamedLogs(
  environment: SourceEnvironment,
  source: string,
  { root, examined }: { readonly root: VerifiedLog; readonly examined: readonly Examined[] },
  options: VerifyOptions,
): AsyncGenerator<VerifiedLog> {
  const required = examined.flatMap(requiredLogs);
  // After the default log, so that a running cluster has had the most time to archive a new log.
  const stored: StoredLog[] = [];
  for (const log of await logsOfSource(environment, source, required))
    if (!(await isUnfinished(environment, log, examined))) stored.push(log);
  const names = namesOf([...required, ...stored]);
  const listed = namesOf(examined.flatMap(({ catalogue }) => logsInCatalogue(catalogue)));
  yield { ...root, unchecked: listed.filter((name) => !names.includes(name)) };
  const named = { ...options, lineage: undefined };
  for (const name of names) {
    const copies = stored.filter((log) => log.name === name);
    if (copies.length === 0) {
      const missing = new LogLogError('DATA_CORRUPT', missingLogReason(source, name));
      yield failed(name, logLocation(source, name), missing);
    }
    for (const log of copies) yield await verifyCopy(environment, source, log, required, named);
  }
}

/** Verifies a named log, and compares it with its records in the catalogue. */
function verifyCopy(
  environment: SourceEnvironment,
  source: string,
  log: StoredLog,
  listed: readonly LogRecord[],
  options: VerifyOptions,
): Promise<VerifiedLog> {
  const records = listed.filter(({ name }) => name === log.name);
  return orFailed(environment, log.name, log.location, async () => {
    const verified = await verifyStored(environment, source, log, options);
    return { ...verified, error: verified.error ?? mismatch(log, records, verified.reports) };
  });
}

/** Like a restore, this takes from the backup around a `before-OFFSET` directory only the logs that its catalogue lists. */
async function logsOfSource(
  environment: SourceEnvironment,
  source: string,
  listed: readonly { readonly name: string }[],
): Promise<StoredLog[]> {
  const stored = await storedLogs(environment, source);
  if ((await enclosingBackup(environment.disk, source)) === undefined) return stored;
  return stored.filter((log) => listed.some(({ name }) => name === log.name));
}

/** Whether the node stopped while it was creating this replica, as in a migration. Its next start writes it again. */
async function isUnfinished(
  { disk }: SourceEnvironment,
  { key = '', location }: StoredLog,
  examined: readonly Examined[],
): Promise<boolean> {
  const isCreating = examined.some(
    ({ catalogue }) => findRecord(catalogue, key)?.state === 'creating',
  );
  return isCreating && !(await hasIdentity(disk, location));
}

/** A node has only the logs that are placed on it. */
function requiredLogs({ report: { nodeId }, catalogue }: Examined): LogRecord[] {
  return logsInCatalogue(catalogue).filter(
    ({ state, target }) => nodeId === null || (state === 'ready' && target.includes(nodeId)),
  );
}

/** An intact copy of a deleted log or an abandoned lineage does not stand in for the log in the catalogue. */
function mismatch(
  log: StoredLog,
  records: readonly LogRecord[],
  reports: readonly VerifyReport[],
): LogLogError | undefined {
  // A node can have a restored replica that is about to replace the one in its catalogue.
  if (log.key !== undefined) return undefined;
  for (const { identity } of records) {
    if (identity === null) continue;
    const same = reports.filter(({ clusterId }) => clusterId === identity.clusterId);
    if (same.length === 0) return otherLog(log);
    // A backup has no lineage.
    if (same.some(({ lineage }) => lineage === null || lineage === identity.lineage)) continue;
    return new LogLogError(
      'DATA_CORRUPT',
      `the catalogue lists lineage ${identity.lineage} of log ${log.name}, which is missing from ${log.location}; ` +
        'if an earlier lineage of the default log lists it, select the current one with --lineage',
    );
  }
  return undefined;
}

async function verifyStored(
  environment: SourceEnvironment,
  source: string,
  { name, location }: StoredLog,
  options: VerifyOptions,
): Promise<VerifiedLog> {
  const examined = await sourceAt(source).whileUnchanged(environment, () =>
    examine(environment, location, options),
  );
  const result = resultOf(name, location, examined);
  // An archive keeps abandoned lineages, and a node completes its replica from the others.
  const isCut = examined.every(
    ({ report, state }) =>
      report.nodeId === null && state !== undefined && endsBeforeRole(name, state),
  );
  return isCut ? { ...result, error: endsBeforeRoleError(name, location) } : result;
}

function examine(
  environment: SourceEnvironment,
  location: string,
  { lineage, track = untracked }: VerifyOptions,
): Promise<Examined[]> {
  return sourceAt(location).examine(environment, lineage, track);
}

function resultOf(
  log: string | undefined,
  location: string,
  examined: readonly Examined[],
): VerifiedLog {
  const reports = examined.map(({ report }) => report);
  const count = reports.flatMap(({ problems }) => problems).length;
  const problems = count === 1 ? '1 problem' : `${count} problems`;
  const error =
    count === 0 ? undefined : new LogLogError('DATA_CORRUPT', `${problems} found in ${location}`);
  return { log, location, reports, unchecked: [], error };
}

/** Only a cancellation or a running node ends the whole command. */
async function orFailed(
  { signal }: SourceEnvironment,
  log: string | undefined,
  location: string,
  work: () => Promise<VerifiedLog>,
): Promise<VerifiedLog> {
  try {
    return await work();
  } catch (error) {
    if (signal?.aborted === true || !(error instanceof Error)) throw error;
    if (error instanceof LogLogError && error.code === 'DIRECTORY_IN_USE' && log === undefined)
      throw error;
    return failed(log, location, error);
  }
}

function failed(log: string | undefined, location: string, error: Error): VerifiedLog {
  return { log, location, reports: [], unchecked: [], error };
}

function namesOf(logs: readonly { readonly name: string }[]): string[] {
  return [...new Set(logs.map(({ name }) => name))].toSorted();
}

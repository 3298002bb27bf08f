/** Chooses what `loglog backup` reads: a cluster, a running application, or the files of a stopped one. */
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { realPathOf } from '../../../common/directories.js';
import { printable } from '../../../common/printable.js';
import { absenceIn } from '../../../embed/directory/connect.js';
import { checkOpenable } from '../../../embed/directory/stopped.js';
import { checkRestored } from '../../../embed/restore-marker.js';
import { asLogLogError } from '../../../proto/errors.js';
import type { ClusterSource, Site } from '../../../server/index.js';
import { loadIdentity, stoppedSource, systemDisk } from '../../../server/index.js';
import type { ClusterOptions } from '../../shared/command-options.js';
import { withClient } from '../../shared/command-options.js';
import { ownerOf } from '../../shared/file-owner.js';
import { sourceEnvironment } from '../../shared/stored-logs.js';
import { runningSource } from './running-source.js';

type Work = (source: ClusterSource) => Promise<void>;

export async function withSource(
  { log: _log, ...options }: ClusterOptions,
  work: Work,
): Promise<void> {
  const data = await stoppedDirectory(options);
  if (data === undefined) return withRunning(options, work);
  try {
    checkRestored(data);
    const source = await stoppedSource(sourceEnvironment, await siteOf(data, 'stopped'));
    if (source !== undefined) {
      if (process.stderr.isTTY)
        process.stderr.write(`note: the application of ${printable(data)} is stopped\n`);
      return await work(source);
    }
  } catch (error) {
    // If the application has started meanwhile, a write in progress can look like damage, and the ends of the logs move.
    const mayHaveStarted = ['DATA_CORRUPT', 'UNAVAILABLE'].includes(asLogLogError(error).code);
    if (!mayHaveStarted || !(await isLocked(data))) throw error;
  }
  return withRunning({ ...options, data }, work);
}

function withRunning(options: ClusterOptions, work: Work): Promise<void> {
  return withClient(options, async (client, attached) => {
    const site: Site = attached
      ? await siteOf(attached.directory, attached.isStopped ? 'stopped' : 'running')
      : { host: hostname(), type: 'cluster', location: options.cluster.toSorted().join() };
    await work(await runningSource(client, site, options.timeout));
  });
}

async function siteOf(data: string, type: Site['type']): Promise<Site> {
  const owner = await ownerOf(data);
  const identity = await loadIdentity(systemDisk, data).catch(() => undefined);
  const site = { host: hostname(), type, location: realPathOf(data) };
  return { ...site, ...(owner && { owner }), ...(identity && { nodeId: identity.nodeId }) };
}

/** The target, if it is a data directory that no process has open. `withClient` explains why any other cannot be used. */
async function stoppedDirectory(options: ClusterOptions): Promise<string | undefined> {
  const given = options.data ?? options.stoppedData;
  if (given === undefined) return undefined;
  const data = resolve(given);
  if (
    !(await checkOpenable(data).then(
      () => true,
      () => false,
    ))
  )
    return undefined;
  const isRunning =
    options.data === undefined
      ? await clusterResponds(options)
      : (await absenceIn(data)) === undefined;
  return isRunning || (await isLocked(data)) ? undefined : data;
}

function clusterResponds({ timeout: _timeout, ...options }: ClusterOptions): Promise<boolean> {
  return withClient({ ...options, opensStopped: false }, async () => true).catch(
    (error: unknown) => asLogLogError(error).code !== 'UNAVAILABLE',
  );
}

/** A read-only snapshot cannot be locked, and needs no lock. */
async function isLocked(data: string): Promise<boolean> {
  try {
    await (await systemDisk.lock(data)).release();
    return false;
  } catch (error) {
    return asLogLogError(error).code === 'DIRECTORY_IN_USE';
  }
}

/** Connects a command to its target: a cluster, a running application, or the data directory of a stopped one. */
import { existsSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../client/connect.js';
import { printable } from '../../common/printable.js';
import type { DirectoryClient } from '../../embed/directory/connect.js';
import type { Client } from '../../index.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { IdentityOptions } from './identity-options.js';
import { identityOf } from './identity-options.js';
import { RefusalWatch } from './refusal.js';
import { setNamedTarget } from './suggested-command.js';

/** How long a command waits for the first node to answer, and for the reply to a single request. */
export const callTimeoutMs = 10_000;

/** A command that opens a directory itself may have to replay its log. */
const openTimeoutMs = 60_000;

const applicationPollMs = 50;

export interface TargetOptions extends IdentityOptions {
  readonly cluster: readonly string[];
  /** Takes precedence over `cluster`. */
  readonly data?: string | undefined;
  /** The default directory, if its application is stopped. It is the target, unless `cluster` responds and belongs to it. */
  readonly stoppedData?: string | undefined;
  /** The directory in LOGLOG_DATA, if no other target is named. `cluster` is used only if it belongs to that directory. */
  readonly variableData?: string | undefined;
  /** Whether the command may open the directory of a stopped application. */
  readonly opensStopped?: boolean;
  /** Whether the command fails if only another command has the directory open. */
  readonly needsApplication?: boolean;
  readonly timeout?: number;
}

interface Target {
  readonly client: Client;
  readonly attached?: DirectoryClient;
}

export async function targetOf(options: TargetOptions): Promise<Target> {
  const { data, stoppedData, variableData, opensStopped, timeout } = options;
  if (data !== undefined) return attachTo(resolve(data), options);
  let client: Client;
  try {
    // The timeout is no reason to wait for a cluster if the directory can be opened.
    const canOpen = opensStopped === true && stoppedData !== undefined;
    client = await connectTo(options, timeout === undefined || canOpen);
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'UNAVAILABLE') throw error;
    if (stoppedData !== undefined && opensStopped) return attachTo(stoppedData, options);
    throw new LogLogError('UNAVAILABLE', `${error.message}; ${adviceFor(stoppedData)}`, {
      cause: error,
    });
  }
  const directory = variableData ?? stoppedData;
  if (directory === undefined) return { client };
  // The directory may be that of `loglog serve`, whose commands go to the default address.
  const { belongsTo } = await import('../../embed/directory/served-directory.js');
  let belongs: boolean | undefined;
  try {
    belongs = await belongsTo(client, directory);
  } finally {
    if (belongs !== true) await client.close();
  }
  if (belongs === true) return { client };
  if (variableData !== undefined && belongs === false) return attachTo(variableData, options);
  throw unclearTarget(directory, options);
}

function unclearTarget(directory: string, { cluster, variableData }: TargetOptions): LogLogError {
  const addresses = cluster.join(',');
  const message =
    variableData === undefined
      ? `${directory} is not in use, and another cluster runs at the default address; for that directory, add --data ${basename(directory)}; for the cluster, add --cluster ${addresses} or set LOGLOG_CLUSTER`
      : `LOGLOG_DATA is ${directory}, which has no node that this user can read; correct the variable, or for the cluster at the default address, add --cluster ${addresses} or set LOGLOG_CLUSTER`;
  return new LogLogError('CONFIG_INVALID', message);
}

/** Without `--timeout`, a command that needs the application fails at once if that is not running. */
async function attachTo(
  directory: string,
  { timeout, opensStopped, needsApplication, stoppedData, variableData }: TargetOptions,
): Promise<Target> {
  if (variableData !== undefined) setNamedTarget({ data: directory, cluster: [] });
  const { absenceIn, connectToDirectory, openDirectory } =
    await import('../../embed/directory/connect.js');
  let refusal: unknown;
  try {
    if (opensStopped && existsSync(join(directory, 'identity'))) {
      const attached = await openDirectory(directory, {
        timeoutMs: timeout ?? callTimeoutMs,
        openTimeoutMs: timeout ?? openTimeoutMs,
        isAbsent: stoppedData !== undefined,
      });
      if (attached.isStopped && process.stderr.isTTY)
        process.stderr.write(`note: the application of ${printable(directory)} is stopped\n`);
      return { client: attached.client, attached };
    }
  } catch (error) {
    // The timeout is spent waiting for the application instead, as for a member of a larger cluster.
    if (timeout === undefined || performance.now() >= timeout) throw error;
    if (asLogLogError(error).code === 'FORMAT_UNKNOWN') refusal = error;
  }
  const absence = timeout === undefined ? await absenceIn(directory) : undefined;
  if (absence === undefined) {
    const attached = await connectToDirectory(directory, timeout ?? callTimeoutMs).catch(
      (error: unknown) => {
        throw asLogLogError(error).code === 'UNAVAILABLE' ? (refusal ?? error) : error;
      },
    );
    if (needsApplication) await untilApplication(attached, timeout ?? 0);
    return { client: attached.client, attached };
  }
  const advice =
    "check --data, start the application, or wait for it with --timeout 30s; for 'loglog serve' and Node.start, use --cluster";
  throw new LogLogError('UNAVAILABLE', `${absence}; ${advice}`);
}

/** The node may be that of another command, which says nothing about the application. `endMs` counts from the process's start. */
async function untilApplication(attached: DirectoryClient, endMs: number): Promise<void> {
  while (!attached.hasApplication() && performance.now() < endMs) await sleep(applicationPollMs);
  if (attached.hasApplication()) return;
  await attached.client.close();
  await attached.detach();
  const message = `the application of ${attached.directory} is stopped, and only a command such as the console has the directory open; start the application, or wait for it with --timeout 30s`;
  throw new LogLogError('UNAVAILABLE', message);
}

/** With `failsFast`, it does not wait for a cluster whose ports are closed. */
async function connectTo(
  { cluster, timeout, ...identity }: TargetOptions,
  failsFast: boolean,
): Promise<Client> {
  const refusal = failsFast ? new RefusalWatch(cluster) : undefined;
  const signal = refusal?.signal;
  try {
    const timeoutMs = timeout ?? callTimeoutMs;
    const given = { ...identityOf(identity), ...(signal !== undefined && { signal }) };
    return await connect(cluster, { ...given, timeoutMs });
  } catch (error) {
    if (signal?.aborted !== true) throw error;
    throw new LogLogError('UNAVAILABLE', `connection refused by ${cluster.join(', ')}`);
  } finally {
    refusal?.stop();
  }
}

/** Most first-time users get here because nothing is running. */
function adviceFor(stoppedData: string | undefined): string {
  if (stoppedData !== undefined)
    return `the application of ${stoppedData} is stopped; start it, or select a cluster with --cluster`;
  return (
    "start a cluster with 'loglog dev', select a running one with --cluster or an application with --data, " +
    'or wait for one with --timeout 30s'
  );
}

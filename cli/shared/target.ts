/** Connects a command to its target: a cluster, a running application, or the data directory of a stopped one. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { connect } from '../../client/connect.js';
import { printable } from '../../common/printable.js';
import type { DirectoryClient } from '../../embed/directory/connect.js';
import type { Client } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { IdentityOptions } from './identity-options.js';
import { identityOf } from './identity-options.js';
import { RefusalWatch } from './refusal.js';

/** How long a command waits for the first node to answer, and for the reply to a single request. */
export const callTimeoutMs = 10_000;

/** A command that opens a directory itself may have to replay its log. */
const openTimeoutMs = 60_000;

export interface TargetOptions extends IdentityOptions {
  readonly cluster: readonly string[];
  /** Takes precedence over `cluster`. */
  readonly data?: string | undefined;
  /** The default directory, if its application is stopped. It is the target unless `cluster` responds. */
  readonly stoppedData?: string | undefined;
  /** Whether the command may open the directory of a stopped application. */
  readonly opensStopped?: boolean;
  readonly timeout?: number;
}

interface Target {
  readonly client: Client;
  readonly attached?: DirectoryClient;
}

export async function targetOf(options: TargetOptions): Promise<Target> {
  const { data, stoppedData, opensStopped, timeout } = options;
  if (data !== undefined) return attachTo(resolve(data), options);
  try {
    // The timeout is no reason to wait for a cluster if the directory can be opened.
    return {
      client: await connectTo(
        options,
        timeout === undefined || (opensStopped === true && stoppedData !== undefined),
      ),
    };
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'UNAVAILABLE') throw error;
    if (stoppedData !== undefined && opensStopped) return attachTo(stoppedData, options);
    throw new LogLogError('UNAVAILABLE', `${error.message}; ${adviceFor(stoppedData)}`, {
      cause: error,
    });
  }
}

/** Without `--timeout`, a command that needs the application fails at once if that is not running. */
async function attachTo(
  directory: string,
  { timeout, opensStopped, stoppedData }: TargetOptions,
): Promise<Target> {
  const { absenceIn, connectToDirectory, openDirectory } =
    await import('../../embed/directory/connect.js');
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
  }
  const absence = timeout === undefined ? await absenceIn(directory) : undefined;
  if (absence === undefined) {
    const attached = await connectToDirectory(directory, timeout ?? callTimeoutMs);
    return { client: attached.client, attached };
  }
  const advice =
    "check --data, start the application, or wait for it with --timeout 30s; for 'loglog serve' and Node.start, use --cluster";
  throw new LogLogError('UNAVAILABLE', `${absence}; ${advice}`);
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

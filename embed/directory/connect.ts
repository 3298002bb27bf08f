/** Clients of an attachment, and the attachment of a command. */
import { existsSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { withinLimits } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import type { Environment } from '../../client/cluster/cluster-view.js';
import { createTracedClient } from '../../client/traced-client.js';
import { remoteService } from '../../client/transport/remote-service.js';
import type { Transport } from '../../client/transport/transport.js';
import { realPathOf } from '../../common/directories.js';
import { quiet } from '../../common/logger.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { systemClock } from '../../common/system.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { packageVersion } from '../../proto/generated.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import type { AttachmentParts } from './attachment-parts.js';
import { Attachment } from './attachment.js';
import { SystemHold } from './directory-hold.js';
import { connectToOwner, socketName } from './directory-socket.js';
import type { LinkToOwner } from '../link/link.js';
import type { LocalNode } from '../local-client.js';
import { localClientOptions } from '../local-client.js';
import { ownerConnection } from './owner-connection.js';
import type { SharedOptions } from './plan.js';
import { socketLink } from '../link/socket-link.js';

/** Undefined if no owner listens. A contender finds out why. */
export function linkTo(directory: string): Promise<LinkToOwner | undefined> {
  return connectToOwner(directory).then(socketLink<never, never>, () => undefined);
}

/** An attachment, or the link of a thread to the node of its own process. */
export interface NodeAccess extends LocalRelay, Pick<Attachment, 'channel'> {
  readonly owner: { readonly node: LocalNode };
}

/**
 * Without `others`, the owner passes on the calls for the other nodes of its cluster, so that this process needs neither
 * its certificate nor its network.
 */
export function clientOf(
  attachment: NodeAccess,
  environment: Partial<Pick<Environment, 'clock' | 'random' | 'localLogger'>> = {},
  others?: Transport,
): Client {
  const throughOwner: Transport = {
    open: (member) => ownerConnection(attachment.channel(member), environment.clock ?? systemClock),
  };
  const service = remoteService(attachment.channel());
  return createTracedClient({
    ...localClientOptions(attachment.owner.node, service, others ?? throughOwner),
    localRelay: attachment,
    ...(environment.clock !== undefined && { backgroundTimers: environment.clock }),
    ...environment,
  });
}

/** After the owner is killed, another process listens within this time. */
const takeoverMsUsual = 3000;

/**
 * Resolves with why no application can be reached through the directory, or with undefined if one can. Throws if one may
 * be running that this user cannot reach.
 */
export async function absenceIn(directory: string): Promise<string | undefined> {
  if (!existsSync(join(directory, 'identity')) && !existsSync(join(directory, socketName))) {
    await access(join(directory, 'identity')).catch((error: unknown) =>
      checkAllowed(directory, error),
    );
    return `${directory} is not the data directory of a node`;
  }
  for (const endMs = systemClock.monotonicMs() + takeoverMsUsual; ; await pause(50)) {
    try {
      (await connectToOwner(directory)).destroy();
      return undefined;
    } catch (error) {
      checkAllowed(directory, error);
      if (systemCodeOf(error) === 'ENOENT' && !existsSync(join(directory, socketName))) break;
      if (systemClock.monotonicMs() >= endMs) break;
    }
  }
  return `no application on this host shares data directory ${directory}`;
}

function checkAllowed(directory: string, error: unknown): void {
  if (systemCodeOf(error) !== 'EACCES' && systemCodeOf(error) !== 'EPERM') return;
  const message = `this user may not use data directory ${directory}; run the command as the user of the application`;
  throw new LogLogError('PERMISSION_DENIED', message, { cause: error });
}

export interface DirectoryClient {
  readonly client: Client;
  readonly directory: string;
  readonly options: SharedOptions;
  /** Whether an application runs the node now. */
  readonly hasApplication: () => boolean;
  /** Whether a command runs the node, so that `options` are not those of the application. */
  readonly isStopped: boolean;
  /** Follows the closing of the client. */
  detach(): Promise<void>;
}

interface Opening {
  /** For attaching to an application, and for running the node. */
  readonly timeoutMs: number;
  readonly openTimeoutMs: number;
  /** Whether `absenceIn` has already waited for a takeover. */
  readonly isAbsent: boolean;
}

/** Like `connectToDirectory`, but if the application is stopped, the command runs the node itself; see stopped.ts. */
export async function openDirectory(
  directory: string,
  { timeoutMs, openTimeoutMs, isAbsent }: Opening,
): Promise<DirectoryClient> {
  const { checkCurrent, checkOpenable, contendAsCommand, isOwnedByCommand } =
    await import('./stopped.js');
  const isStopped =
    isAbsent || (await absenceIn(directory)) !== undefined || (await isOwnedByCommand(directory));
  if (!isStopped) return connectToDirectory(directory, timeoutMs);
  await checkOpenable(directory);
  await checkCurrent(directory);
  try {
    return await connectToDirectory(directory, openTimeoutMs, contendAsCommand);
  } catch (error) {
    if (asLogLogError(error).code !== 'DIRECTORY_IN_USE') throw error;
    const message = `data directory ${directory} is held by a process that does not share it; for 'loglog serve' and Node.start, use --cluster`;
    throw new LogLogError('UNAVAILABLE', message, { cause: error });
  }
}

export async function connectToDirectory(
  directory: string,
  timeoutMs: number,
  contendAsCommand?: AttachmentParts['contendAsCommand'],
): Promise<DirectoryClient> {
  const attachment = new Attachment({
    clock: systemClock,
    logger: quiet,
    directory,
    options: {},
    release: packageVersion,
    isExclusive: false,
    hold: new SystemHold(realPathOf(directory)),
    connect: () => linkTo(directory),
    contendAsCommand,
  });
  try {
    await withinLimits(systemClock, 'attaching', { timeoutMs }, () => attachment.opened);
    const { options } = attachment.owner;
    return {
      client: clientOf(attachment),
      directory,
      options,
      hasApplication: () => attachment.hasApplication,
      isStopped: contendAsCommand !== undefined,
      detach: () => attachment.close(),
    };
  } catch (error) {
    await attachment.close();
    if (asLogLogError(error).code !== 'DEADLINE') throw error;
    const message = `no process has served data directory ${directory} within ${timeoutMs} ms; its application is not running, is stopped, or is waiting for a quorum or for disk space`;
    throw new LogLogError('UNAVAILABLE', message);
  }
}

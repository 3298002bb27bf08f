/**
 * Lets a command open the directory of a stopped application. It runs the node without options, so nothing listens and
 * no retention applies, and it only reads the archive. It serves only other commands. Any other process that connects evicts it: the command
 * closes the node, and attaches to that process once it is the owner.
 */
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { deferred } from '../../common/call-scope.js';
import { canPreserveOwner } from '../../common/file-owner.js';
import { quiet } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { packageVersion } from '../../proto/generated.js';
import type { FromOwner, LinkToOwner, ToOwner } from '../link/link.js';
import { linkVersion } from '../link/link.js';
import { socketLink } from '../link/socket-link.js';
import { WorkerThread } from '../thread/worker-thread.js';
import type { Contender } from './attachment-parts.js';
import { connectToOwner } from './directory-socket.js';
import type { Plan } from './plan.js';

const greetingMsMax = 2000;

/** The command may have to finish loading the stores first. */
const evictionMsMax = 60_000;
const evictAgainMs = 50;

/** Throws unless a command can open the directory without getting in the way of its application. */
export async function checkOpenable(directory: string): Promise<void> {
  if (!existsSync(join(directory, 'streams'))) {
    const message = `no application has data directory ${directory} open, and it has no stores to read; start its application or node, and for 'loglog serve' and Node.start, use --cluster`;
    throw new LogLogError('UNAVAILABLE', message);
  }
  const { uid } = await stat(join(directory, 'identity'));
  if (uid === (process.geteuid?.() ?? uid) || canPreserveOwner()) return;
  const message = `the application of data directory ${directory} is stopped, and files that this user creates there could keep it from starting; run the command as its user, as with sudo -u '#${uid}'`;
  throw new LogLogError('PERMISSION_DENIED', message);
}

/** Running the node would upgrade the data, and lock out an application of an earlier release. Throws FORMAT_UNKNOWN. */
export async function checkCurrent(directory: string): Promise<void> {
  const { systemDisk } = await import('../../server/disk/system-disk.js');
  const { needsUpgrade } = await import('../../server/offline/stored-version.js');
  if (!(await needsUpgrade(systemDisk, directory))) return;
  const message = `data directory ${directory} has the data of an earlier release, and only its application may upgrade it; run the command with the application's release, or take a backup and start the application with LogLog ${packageVersion} first`;
  throw new LogLogError('FORMAT_UNKNOWN', message);
}

/** The options that a previous owner had belong to the application. */
export function contendAsCommand(given: Plan): Contender {
  const plan: Plan = { ...given, options: {}, isCommand: true };
  const thread = new WorkerThread<ToOwner, FromOwner>('command', { plan }, quiet);
  if (process.platform !== 'win32') suspendWithoutLock(plan.directory, thread.ended);
  return thread;
}

/** Ctrl-Z would suspend the command with the lock, which is free only when its thread has ended. */
function suspendWithoutLock(directory: string, ended: Promise<unknown>): void {
  let [isRequested, hasEnded] = [false, false];
  // A thread that is still starting has no socket yet.
  const evict = (): void => {
    if (!hasEnded) void evictCommand(directory).then(() => systemClock.after(evictAgainMs, evict));
  };
  const request = (): void => {
    if (!isRequested) evict();
    isRequested = true;
  };
  process.on('SIGTSTP', request);
  void ended.then(() => {
    hasEnded = true;
    process.off('SIGTSTP', request);
    if (isRequested) process.kill(process.pid, 'SIGSTOP');
  });
}

export async function isOwnedByCommand(directory: string): Promise<boolean> {
  const found = await linkToCommand(directory);
  found?.link.close();
  return found !== undefined;
}

/** For a start that needs the directory for itself, and so does not attach. It is repeated once a command has left. */
export async function evictingCommand<Result>(
  directory: string,
  start: () => Promise<Result>,
): Promise<Result> {
  try {
    return await start();
  } catch (error) {
    if (asLogLogError(error).code !== 'DIRECTORY_IN_USE') throw error;
    if (!(await evictCommand(directory))) throw error;
    return start();
  }
}

/** Resolves with false if the owner is no command. */
async function evictCommand(directory: string): Promise<boolean> {
  const found = await linkToCommand(directory);
  if (found === undefined) return false;
  found.link.send({ call: 0, type: 'hello', version: linkVersion, release: packageVersion });
  const timer = systemClock.after(evictionMsMax, () => found.link.close());
  await found.closed;
  timer.cancel();
  return true;
}

async function linkToCommand(
  directory: string,
): Promise<{ readonly link: LinkToOwner; readonly closed: Promise<void> } | undefined> {
  const socket = await connectToOwner(directory).catch(() => undefined);
  if (socket === undefined) return undefined;
  const link = socketLink<ToOwner, FromOwner>(socket);
  const [greeted, closed] = [deferred<boolean>(), deferred<void>()];
  const timer = systemClock.after(greetingMsMax, () => greeted.resolve(false));
  link.listen(
    (message) => message.type === 'greeting' && greeted.resolve(message.isCommand === true),
    () => closed.resolve(),
  );
  const isCommand = await Promise.race([greeted.promise, closed.promise.then(() => false)]);
  timer.cancel();
  if (isCommand) return { link, closed: closed.promise };
  link.close();
  return undefined;
}

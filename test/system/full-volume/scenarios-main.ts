/**
 * scenarios-main.js VOLUME ELSEWHERE SCENARIO: fills the volume of a data directory while its node is restarted or
 * taken over. Backups go to the directory ELSEWHERE. Fails by throwing.
 */
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts, until } from '../../support/host-process.js';
import { loglogProgram } from '../../support/program.js';
import { Application } from './application.js';
import { Filler } from './filler.js';

const [volume = '', elsewhere = '', scenario = ''] = process.argv.slice(2);
const directory = join(volume, 'data');
const waitMs = 20_000;

function loglog(...args: string[]): Promise<{ isClean: boolean; output: string }> {
  return new Promise((resolve) =>
    execFile(process.execPath, [loglogProgram, ...args], (error, stdout, stderr) =>
      resolve({ isClean: error === null, output: stdout + stderr }),
    ),
  );
}

async function checkCommands(target = ['--data', directory]): Promise<void> {
  const status = await loglog('status', ...target);
  assert.match(status.output, /n1 leads[^]*application keys: \d+[^]*n1 is read-only: /);
  assert.ok(!status.isClean);
  const backup = await loglog('backup', join(elsewhere, 'backup'), '--all', ...target);
  assert.ok(backup.isClean, backup.output);
}

async function checkWhileFull(application: Application): Promise<void> {
  await application.call('read');
  await application.call('expectRefusals');
}

/** `application` is the process that has run on the full volume. */
async function checkRecovery(application: Application, target = ['--data', directory]) {
  await application.call('write');
  await until('a clean status', async () => (await loglog('status', ...target)).isClean, waitMs);
}

async function checkNothingIsLost(application: Application): Promise<void> {
  await application.call('read');
  await application.call('readLater');
  await application.close();
}

async function populated(options = {}): Promise<Application> {
  const application = await Application.open({ directory, ...options });
  await application.call('populate');
  await application.call('addExpiring');
  return application;
}

/** Some file systems cannot create a socket while they are full. */
async function checkCommandsIfReachable(): Promise<void> {
  if (existsSync(join(directory, 'socket'))) await checkCommands();
  else console.log('the directory has no socket');
}

async function restart(resource: 'blocks' | 'inodes'): Promise<void> {
  const first = await populated();
  const filler = new Filler(volume, resource);
  await first.call('read');
  await checkCommands();
  await first.close();
  const second = await Application.open({ directory });
  await checkWhileFull(second);
  await checkCommandsIfReachable();
  filler.free();
  const attached = await Application.open({ directory });
  await checkRecovery(attached);
  await until('the lock file', () => existsSync(join(directory, 'lock')), waitMs);
  await attached.close();
  await second.close();
  await checkNothingIsLost(await Application.open({ directory }));
}

async function takeover(segmentBytesMax?: number): Promise<void> {
  const options = segmentBytesMax === undefined ? {} : { segmentBytesMax };
  const owner = await Application.open({ directory, ...options });
  const successor = await Application.open({ directory, ...options });
  await owner.call('populate');
  await owner.call('addExpiring');
  if (segmentBytesMax === undefined) await owner.call('holdLock');
  else await owner.call('completeSegments', segmentBytesMax);
  const filler = new Filler(volume, 'blocks');
  await owner.kill();
  await checkWhileFull(successor);
  if (segmentBytesMax !== undefined) assert.ok(await successor.call('isBatchWaiting'));
  await checkCommandsIfReachable();
  filler.free();
  await checkRecovery(successor);
  await successor.kill();
  await checkNothingIsLost(await Application.open({ directory }));
}

async function serve(): Promise<void> {
  const [cluster = '', http = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ['--id', 'n1', '--cluster-name', 'full', '--data', directory, '--listen', cluster];
  let url = '';
  const start = async () => {
    const args = [loglogProgram, 'serve', ...flags, '--streams', http, '--log-level', 'warn'];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    process.on('exit', () => child.kill('SIGKILL'));
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    url = await until(
      'the streams',
      () => /serves streams below (\S+)\n/.exec(output)?.[1],
      waitMs,
    );
    return () => (child.kill('SIGKILL'), once(child, 'exit'));
  };
  let kill = await start();
  const application = await Application.open({ cluster });
  await application.call('populate');
  await application.call('addExpiring');
  const filler = new Filler(volume, 'blocks');
  await kill();
  kill = await start();
  await checkWhileFull(application);
  assert.equal((await fetch(`${url.replace(/\/$/, '')}/plain`)).status, 200);
  await checkCommands(['--cluster', cluster]);
  filler.free();
  await checkRecovery(application, ['--cluster', cluster]);
  await kill();
  kill = await start();
  await checkNothingIsLost(application);
  await kill();
}

export const scenarios = {
  restart: () => restart('blocks'),
  inodes: () => restart('inodes'),
  takeover: () => takeover(),
  boundary: () => takeover(2 ** 20),
  serve,
};

await Reflect.get(scenarios, scenario)();

/** A Redis server on a loopback port, without persistence. */
import { spawn, spawnSync } from 'node:child_process';
import type { Test } from 'tap';
import { freeBasePort } from '../support/ports.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';

export const withoutRedis =
  spawnSync('redis-server', ['--version']).status !== 0 && 'redis-server is not installed';

export async function startRedis(t: Test): Promise<{ host: string; port: number }> {
  const host = '127.0.0.1';
  const port = await freeBasePort(1);
  const flags = ['--bind', host, '--port', String(port), '--save', ''];
  const cwd = await temporaryDirectory(t);
  const server = owned(t, spawn('redis-server', flags, { cwd }));
  let output = '';
  await new Promise<void>((resolve, reject) => {
    server.once('exit', () => reject(new Error(`redis-server has ended: ${output}`)));
    server.stdout.on('data', (data) => {
      if ((output += String(data)).includes('Ready to accept')) resolve();
    });
  });
  return { host, port };
}

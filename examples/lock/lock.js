// Elects one writer of a log among any number of processes, and keeps a former writer out.
//
// The lock decides who writes. But a process can be paused beyond its lease, as by a long garbage collection, and then continue
// without knowing that it has a successor. The log therefore checks the lock's fence with every append.

import { setTimeout as sleep } from 'node:timers/promises';
import { LogLogError, open } from '@loglog/loglog';

const name = process.argv[2] ?? `process ${process.pid}`;

const { client, locks } = await open({
  cluster: '127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620', // the cluster of `npm start`
  handleSignals: false, // Ctrl-C ends the process at once, like a crash
});

/**
 * Appends until another process has set its token. The log checks the token in order with all other writes, so a pause between
 * a check and a write can do no harm.
 * @param {string} token
 */
async function write(token) {
  await client.fence(token);
  await client.append(name, { token });
  console.log(`${name}: writing`);
  for (;;) {
    await sleep(500);
    await client.append(name, { token });
  }
}

for (;;) {
  console.log(`${name}: waiting`);
  try {
    await locks.request('writer', { leaseMs: 5000 }, ({ fence }) => write(String(fence)));
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'TOKEN_MISMATCH') throw error;
    console.log(`${name}: rejected with ${error.code}`);
  }
}

/**
 * The test runner makes every process that a test starts load a part of the runner first, to learn which
 * files it reads. Nobody asks for that here, and a command takes twice as long with it.
 */
import processOnSpawn from 'process-on-spawn';

processOnSpawn.removeAllListeners();
delete process.env.NODE_OPTIONS;

// `open` warns of any LOGLOG_* variable that it does not know, so test/harness/seeds.ts gets these under other names.
for (const name of ['SEED', 'SEEDS']) {
  const value = process.env[`LOGLOG_${name}`];
  if (value !== undefined) process.env[`TEST_${name}`] = value;
  delete process.env[`LOGLOG_${name}`];
}

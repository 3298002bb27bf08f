/**
 * The test runner makes every process that a test starts load a part of the runner first, to learn which
 * files it reads. Nobody asks for that here, and a command takes twice as long with it.
 */
import processOnSpawn from 'process-on-spawn';

processOnSpawn.removeAllListeners();
delete process.env.NODE_OPTIONS;

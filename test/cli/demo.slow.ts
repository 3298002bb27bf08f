import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import t from 'tap';
import { mainFile } from '../../cli/serve/local-cluster.js';
import { resultOf } from './shell.js';

const startFile = join(dirname(mainFile), 'start.js');

t.test('the demo kills a leader and finds the same bytes on every node', async (t) => {
  const child = spawn(process.execPath, [startFile, '--demo']);
  t.teardown(() => void child.kill('SIGTERM'));
  const { status, stdout, stderr } = await resultOf(child);
  t.equal(status, 0, stderr);
  t.equal(stderr, '');
  const text = stdout.toString();
  t.match(text, /^killed n\d after 180 entries$/m);
  t.match(text, /^all 512 entries are acknowledged/m);
  const hashes = text.match(/SHA-256 [0-9a-f]{64}/g) ?? [];
  t.equal(hashes.length, 4);
  t.equal(new Set(hashes).size, 1);
});

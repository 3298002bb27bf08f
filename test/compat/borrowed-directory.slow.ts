/** Commands that open the directory of a stopped application never upgrade its data. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
import { systemDisk } from '../../server/index.js';
import { needsUpgrade } from '../../server/offline/stored-version.js';
import { resultOf } from '../cli/shell.js';
import { baseVariables } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { lastVersion } from './releases.js';
import { unpack } from './stored-release.js';

const root = await unpack(t, lastVersion);
const directory = join(root, 'bookmarks', 'data');

const loglog = (words: string) =>
  resultOf(
    spawn(process.execPath, [loglogProgram, ...words.split(' '), '--data', directory], {
      cwd: root,
      env: baseVariables,
    }),
  );

function contents(): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
    const stats = lstatSync(join(directory, name));
    const bytes = stats.isFile() ? readFileSync(join(directory, name)) : '';
    return `${name} ${stats.mode} ${createHash('sha256').update(bytes).digest('hex')}`;
  });
}

t.test('a command refuses the data of the last release, and changes nothing', async (t) => {
  const before = contents();
  for (const words of [
    'keys get a',
    'console',
    'restore bookmarks/backup --log _machines --id n1 --cluster-name loglog',
    'end --timeout 1s',
  ])
    t.match((await loglog(words)).stderr, /FORMAT_UNKNOWN .* data of an earlier release/, words);
  t.same(contents(), before);
});

t.test('it works after a backup and a start of the application', async (t) => {
  t.equal((await loglog('backup before-upgrade')).status, 0);
  t.ok(await needsUpgrade(systemDisk, directory));
  await (await open({ directory, handleSignals: false })).close();
  t.equal((await loglog('keys set a 1')).status, 0);
});

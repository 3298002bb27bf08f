/** A command never falls back to the cluster at the default address. That cluster runs in a network namespace. */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
import { loglogProgram } from '../support/program.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf } from './shell.js';

/** The end of the shell also ends the other processes of its namespace. */
const isolated = ['-rnpf', '--kill-child', 'sh', '-c'];
const skip =
  spawnSync('unshare', [...isolated, 'ip link set lo up']).status !== 0 &&
  'network namespaces are unavailable';

t.test('an unclear target is an error that asks for one', { skip }, async (t) => {
  const cwd = await temporaryDirectory(t);
  {
    await using application = await open({
      directory: join(cwd, 'loglog-data'),
      handleSignals: false,
    });
    await application.keys.set('owner', 'application');
  }
  const script = `
    ip link set lo up || exit
    loglog() { "$0" "$MAIN" "$@"; }
    cluster='--cluster 127.0.0.1:7600 --timeout 2m'
    loglog serve --id n1 --cluster-name other --data served --listen 127.0.0.1:7600 --streams 127.0.0.1:0 > /dev/null 2>&1 &
    loglog keys set owner cluster --text $cluster > /dev/null
    LOGLOG_DATA=mistyped loglog keys delete owner; echo "status $?"
    loglog backup backup; echo "status $?"
    loglog keys get owner $cluster
    loglog keys get owner --data loglog-data
    LOGLOG_DATA=served loglog keys get owner`;
  const env = { PATH: process.env['PATH'], MAIN: loglogProgram };
  const child = owned(t, spawn('unshare', [...isolated, script, process.execPath], { cwd, env }));
  const { stdout, stderr } = await resultOf(child);
  t.match(String(stdout), /^status 2\nstatus 2\n"?cluster"?\s*"?application"?\s*"?cluster"?\s*$/);
  t.match(stderr, /CONFIG_INVALID LOGLOG_DATA is \S+mistyped, .* add --cluster 127\.0\.0\.1:7600/);
  t.match(stderr, /CONFIG_INVALID \S+ is not in use, .* add --data loglog-data; .* add --cluster/);
  t.notOk(existsSync(join(cwd, 'backup')));
});

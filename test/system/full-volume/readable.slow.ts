/** Whatever can be read stays readable on a full volume, through restarts and takeovers of real processes. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { sized } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { HostProcess } from '../../support/host-process.js';
import type { scenarios } from './scenarios-main.js';

const script = 'mount -t tmpfs -o size=192m,nr_inodes=1000 tmpfs "$0" && exec "$@"';
const mount = ['-rm', 'sh', '-c', script];
const skip =
  spawnSync('unshare', [...mount, '/mnt', 'true']).status !== 0 &&
  'mount namespaces are unavailable';
const program = fileURLToPath(new URL('scenarios-main.js', import.meta.url));

type Scenario = keyof typeof scenarios;

const titles: Record<Scenario, string> = {
  restart: 'a restart without free blocks',
  inodes: 'a restart without free inodes',
  takeover: 'a takeover from a killed owner',
  boundary: 'a takeover when the election needs a new segment',
  serve: 'a restart of loglog serve',
};

// The scenarios mostly wait.
t.jobs = 3;

const quick = ['inodes', 'boundary', 'serve'] as const;

for (const scenario of sized<readonly Scenario[]>(quick, [...quick, 'restart', 'takeover'])) {
  t.test(titles[scenario], { skip }, async (t) => {
    const [volume, elsewhere] = [await temporaryDirectory(t), await temporaryDirectory(t)];
    const command = [process.execPath, program, volume, elsewhere, scenario];
    const host = new HostProcess(t, '/', ['unshare', ...mount, volume, ...command]);
    t.equal(await host.exited, 0, 'reads continue, and writes resume', { output: host.output });
  });
}

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { withoutNamedHosts } from '../support/named-hosts.js';
import { temporaryDirectory } from '../support/temporary.js';

const program = fileURLToPath(new URL('moved-host-main.js', import.meta.url));

t.test(
  'a connection follows a name to its new address',
  { skip: withoutNamedHosts() },
  async (t) => {
    const hosts = join(await temporaryDirectory(t), 'hosts');
    await writeFile(hosts, '');
    const script = 'ip link set lo up && mount --bind "$0" /etc/hosts && exec "$@" "$0"';
    const args = ['--net', '--mount', 'sh', '-c', script, hosts, process.execPath, program];
    const { stdout } = await promisify(execFile)('unshare', args, {
      env: { PATH: process.env['PATH'] },
    });
    t.same(JSON.parse(stdout), {
      silent: { answered: [false, false], isStreamOpen: true },
      moved: { answered: [true, true], isStreamOpen: false },
    });
  },
);

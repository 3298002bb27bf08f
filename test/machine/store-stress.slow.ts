/** A store on a real file system agrees with a model. A seed decides the commands and the faults, but not the timing. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { HostProcess } from '../support/host-process.js';
import { seeds } from '../support/seeds.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';

const program = fileURLToPath(new URL('store-stress-main.js', import.meta.url));
const lives = sized(3, 10);

/** The volume lasts as long as the shell. Each life must end by SIGKILL, and the next must find what it has flushed. */
const script = `
  mount -t tmpfs -o size=128m tmpfs "$2" || exit
  for life in $(seq 0 ${lives - 1}); do
    "$0" "$1" "$2" "$3" "$life" "\${flushed:-0}" >>"$4"
    [ $? = 137 ] || exit
    flushed=$(sed -n 's/^flushed //p' "$4" | tail -n 1)
  done
  cut -d ' ' -f 1 "$4" | sort | uniq -c`;

const skip =
  spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status !== 0 &&
  'mount namespaces are unavailable';

for (const seed of seeds(1, 3))
  t.test(`snapshots, kills, a full disk and equal checksums, seed ${seed}`, { skip }, async (t) => {
    const volume = await temporaryDirectory(t);
    const events = join(await temporaryDirectory(t), 'events');
    const args = [process.execPath, program, volume, String(seed), events];
    const host = new HostProcess(t, '/', ['unshare', '-rm', 'sh', '-c', script, ...args]);
    t.equal(await host.exited, 0, 'every read and copy is right', { output: host.output });
    t.match(host.output, /copied.*flushed.*full/s);
  });

/** A file system in a file, which a test can freeze. It needs root. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

export interface LoopVolume {
  /** Every write and sync blocks until `thaw`. */
  freeze(): Promise<void>;
  thaw(): Promise<void>;
  unmount(): Promise<void>;
}

/**
 * Runs `fsfreeze` with each line of its input, on its working directory, which cannot become another file system. It
 * cleans up when the input ends, and so also if the test is killed.
 */
const keeper = `
  mount -o loop "$0.img" "$0" && cd "$0" || exit
  trap '' PIPE
  echo 0
  while read -r flag; do fsfreeze "$flag" .; echo $?; done
  fsfreeze --unfreeze . 2>/dev/null
  umount --lazy "$0"`;

/** The `skip` option of a test that needs a volume. */
export function withoutLoopVolumes(): string | false {
  if (!existsSync('/dev/loop-control')) return 'needs loop devices';
  const missing = ['mkfs.ext4', 'fsfreeze'].find((program) => spawnSync(program, ['-V']).error);
  return missing !== undefined && `${missing} is not installed`;
}

/** `directory` is absolute. The sparse image is created next to it. */
export async function mountLoopVolume(directory: string): Promise<LoopVolume> {
  await mkdir(directory, { recursive: true });
  await promisify(execFile)('mkfs.ext4', ['-q', `${directory}.img`, '4G']);
  const child = spawn('sh', ['-c', keeper, directory], {
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close');
  const statuses = createInterface(child.stdout)[Symbol.asyncIterator]();
  const confirm = async (action: string): Promise<void> => {
    if ((await statuses.next()).value !== '0') throw new Error(`cannot ${action} ${directory}`);
  };
  const run = (action: string): Promise<void> => {
    child.stdin.write(`--${action}\n`);
    return confirm(action);
  };
  await confirm('mount');
  return {
    freeze: () => run('freeze'),
    thaw: () => run('unfreeze'),
    async unmount() {
      child.stdin.end();
      await closed;
    },
  };
}

/** A file system in an image file, so that it can be frozen without affecting anything else. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';

export class Volume {
  readonly #path: string;
  #isFrozen = false;

  /** Creates `path`, and a sparse image beside it. */
  constructor(path: string) {
    this.#path = path;
    mkdirSync(path);
    execFileSync('mkfs.ext4', ['-q', `${path}.img`, '4G'], { stdio: 'pipe' });
    execFileSync('mount', ['-o', 'loop', `${path}.img`, path]);
    process.once('exit', this.remove);
    rmdirSync(join(path, 'lost+found'));
  }

  freeze(): void {
    // fsfreeze accepts any directory, and would freeze the host's file system.
    if (statSync(this.#path).dev === statSync(dirname(this.#path)).dev)
      throw new Error(`${this.#path} is no longer mounted`);
    this.#isFrozen = true;
    execFileSync('fsfreeze', ['--freeze', this.#path]);
  }

  /** A process that waits for a frozen file system cannot be killed. */
  thaw(): void {
    if (this.#isFrozen) spawnSync('fsfreeze', ['--unfreeze', this.#path]);
    this.#isFrozen = false;
  }

  readonly remove = (): void => {
    process.off('exit', this.remove);
    this.thaw();
    spawnSync('umount', ['--lazy', this.#path]);
  };
}

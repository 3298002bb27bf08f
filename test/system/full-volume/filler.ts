/** Another program, which fills a volume and keeps taking whatever is freed. */
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { systemCodeOf } from '../../../common/system-codes.js';

const chunks = [2 ** 20, 4096, 512].map((bytes) => Buffer.alloc(bytes));

export class Filler {
  readonly #directory: string;
  readonly #timer: NodeJS.Timeout;
  #files = 0;

  constructor(volume: string, resource: 'blocks' | 'inodes') {
    this.#directory = join(volume, 'filler');
    mkdirSync(this.#directory);
    const take = (): void => (resource === 'blocks' ? this.#takeBlocks() : this.#takeInodes());
    take();
    this.#timer = setInterval(take, 2);
  }

  free(): void {
    clearInterval(this.#timer);
    rmSync(this.#directory, { recursive: true });
  }

  #takeBlocks(): void {
    for (const chunk of chunks) untilFull(() => appendFileSync(join(this.#directory, '0'), chunk));
  }

  #takeInodes(): void {
    untilFull(() => writeFileSync(join(this.#directory, String((this.#files += 1))), ''));
  }
}

function untilFull(take: () => void): void {
  try {
    for (;;) take();
  } catch (error) {
    if (systemCodeOf(error) !== 'ENOSPC') throw error;
  }
}

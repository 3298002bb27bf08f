/**
 * The file `ballast` holds disk space for the case that another program fills the disk. Releasing it lets the stores
 * open and deletions commit. A trim alone needs only the smaller reserve file.
 */
import { ballastName, createFiller, removeFiller } from '../../disk/reserve-file.js';
import type { Store } from '../store.js';
import { reservedBytes } from '../../disk/reserved-space.js';

export class Ballast {
  readonly #store: Store;
  /** Undefined until the file has been created or removed by this process. */
  #exists: boolean | undefined;
  #work: Promise<void> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Call after each measurement, with the end offset of the reserved log. Rejects with DiskError. */
  async review(freeBytes: number, machineLogEnd: number): Promise<void> {
    const { disk, directory, format } = this.#store.files;
    const reserved = reservedBytes(format.segmentBytesMax);
    // Deletions can use only what exceeds the reserves of the default and the reserved log.
    const unusableBytes = 2 * reserved;
    const bytes = unusableBytes + reserved;
    const isWanted = machineLogEnd > reserved && freeBytes > 4 * bytes;
    if (this.#work !== undefined) return;
    if (freeBytes < unusableBytes && this.#exists !== false) {
      this.#exists = false;
      this.#work = removeFiller(disk, directory, ballastName);
    } else if (isWanted && this.#exists !== true) {
      this.#work = createFiller(disk, directory, ballastName, bytes).then((exists) => {
        this.#exists = exists;
      });
    }
    await this.#work?.finally(() => (this.#work = undefined));
  }

  async settled(): Promise<void> {
    await this.#work?.catch(() => undefined);
  }
}

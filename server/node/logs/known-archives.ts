/**
 * The locations of the cluster's archive, for an erasure. The log records only the current one, and a move or `off` leaves the
 * objects behind. Each node that sees such a change therefore adds the old URL to its file `former-archives`.
 */
import { join } from 'node:path';
import type { Disk } from '../../disk/disk.js';
import { asList, asText, encodeEnvelope, readEnvelope, replaceFile } from '../../disk/json-file.js';
import type { Store } from '../../replica/store.js';

const fileName = 'former-archives';
const format = { kind: fileName, version: 1 };

/** The oldest are forgotten. */
const formerArchivesMax = 16;

export class KnownArchives {
  readonly #store: Store;
  readonly #disk: Disk;
  #current: string | undefined;
  /** The URLs that were left since the start. They are also known while they cannot be saved. */
  #left: readonly string[] = [];
  #saving: Promise<void> = Promise.resolve();

  /** `store` is that of the default log. `disk` must not wait for space. */
  constructor(store: Store, disk: Disk) {
    this.#store = store;
    this.#disk = disk;
    this.#current = store.committed.archive?.url;
  }

  /** Call after each commit. */
  review(): void {
    const [previous, current] = [this.#current, this.#store.committed.archive?.url];
    this.#current = current;
    if (previous === undefined || previous === current) return;
    this.#left = [...this.#left, previous].slice(-formerArchivesMax);
    // A node with a full disk must keep running: switching the archive off is a remedy for one.
    this.#saving = this.#saving.then(() => this.#save()).catch(() => undefined);
  }

  saved(): Promise<void> {
    return this.#saving;
  }

  /** The former locations, and the current one. Throws DATA_CORRUPT. */
  async list(): Promise<string[]> {
    const current = this.#store.committed.archive?.url;
    return [...new Set((await this.#former()).concat(current ?? []))];
  }

  async #former(): Promise<string[]> {
    const path = join(this.#store.files.directory, fileName);
    const saved = asList((await readEnvelope(this.#disk, path, format)) ?? [], path);
    return [...new Set([...saved.map((url) => asText(url, path)), ...this.#left])];
  }

  async #save(): Promise<void> {
    const bytes = encodeEnvelope(format, (await this.#former()).slice(-formerArchivesMax));
    await replaceFile(this.#disk, this.#store.files.directory, fileName, [bytes]);
  }
}

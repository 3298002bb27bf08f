/**
 * Keeps a copy of a disk's index in a file, so that opening the store need not read its values.
 *
 * The file has an image of the index, followed by the changes of every later batch. Those are durable before their batch
 * is written, and carry a stamp of the disk's content after it. Loading replays them up to the stamp that the disk has. If
 * no record has that, the file is damaged, stale or from another history, and is discarded. When the changes have outgrown
 * their share of the file, a new file is written in the background, and then renamed over the old one.
 *
 * The file is only a cache, so no method rejects. After any failure it is removed, and a later save starts anew.
 */
import { join } from 'node:path';
import type { IndexChanges, IndexFile } from './index-file.js';
import { changeRecord, pageRecords, recordsIn } from './index-file.js';
import type { IndexImage } from './key-index.js';
import { KeyIndex } from './key-index.js';
import type { KeyPage } from './key-page.js';

export const indexName = 'index';
const draftName = 'index.new';

export interface SavePolicy {
  /** A smaller store has no file, because reading all of it is quick. */
  readonly keysMin: number;
  /** A save is due after this many bytes of changes, or their share of the image if that is more. */
  readonly changeBytesMin: number;
}

const usualPolicy: SavePolicy = { keysMin: 10_000, changeBytesMin: 2 ** 20 };

/** The size of the changes, relative to the image, at which a save is due. */
const changeShares = { running: 1 / 8, closing: 1 / 32 } as const;

/** A save needs this multiple of the store's size to be free, so that it leaves the space for a snapshot. */
const freeCopiesMin = 2;

/** The part of a file system that an index needs. `create` fails if the file exists. */
export interface IndexFiles {
  open(path: string, mode: 'write' | 'create'): Promise<IndexFile>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  syncDirectory(directory: string): Promise<void>;
  freeBytes(directory: string): Promise<number>;
}

/** The file that has every batch so far. */
interface Current {
  readonly file: IndexFile;
  readonly imageBytes: number;
  /** Where the next record goes. */
  length: number;
}

/** A save in progress. */
interface Draft {
  /** The records of the batches since its image. */
  readonly later: Buffer[];
  isAbandoned: boolean;
}

export class SavedIndex {
  readonly #files: IndexFiles;
  readonly #directory: string;
  readonly #policy: SavePolicy;
  #current: Current | undefined;
  #draft: Draft | undefined;
  #saving: Promise<void> = Promise.resolve();
  /** Without a current file, the keys that must change before the next save. That spaces out saves that fail. */
  #changesUntilRetry = 0;
  /** Changes to the current file run one at a time. */
  #last: Promise<void> = Promise.resolve();

  constructor(files: IndexFiles, directory: string, policy: SavePolicy = usualPolicy) {
    this.#files = files;
    this.#directory = directory;
    this.#policy = policy;
  }

  /** The index of the disk content with this stamp and sum of checksums, if the file has it. */
  async load(stamp: string, sum: number | undefined): Promise<KeyIndex | undefined> {
    await this.#remove(draftName);
    let file: IndexFile | undefined;
    try {
      file = await this.#files.open(this.#pathOf(indexName), 'write');
      const found = await replay(file, stamp);
      if (found !== undefined && found.index.sum === sum) {
        const { index, imageBytes, length } = found;
        // The rest describes a batch that was never written.
        if ((await file.length()) > length) await file.truncate(length);
        this.#current = { file, imageBytes, length };
        return index;
      }
    } catch {
      // The caller reads the store instead.
    }
    await file?.close().catch(() => undefined);
    await this.#remove(indexName);
    return undefined;
  }

  /** Must be awaited before the batch is written. */
  append(changes: IndexChanges, stamp: string): Promise<void> {
    this.#changesUntilRetry -= changes.keys.length;
    if (this.#current === undefined && this.#draft === undefined) return this.#last;
    const record = changeRecord(changes, stamp);
    return this.#inTurn(async () => {
      this.#draft?.later.push(record);
      const current = this.#current;
      if (current === undefined) return;
      await current.file.write([record], current.length);
      current.length += record.length;
    });
  }

  /** Starts a save if one is due. The disk's view of the index must be that of the stamp, with no batch in progress. */
  review(index: KeyIndex, stamp: string, changeShare: number = changeShares.running): void {
    if (this.#draft !== undefined) return;
    const current = this.#current;
    const { keysMin, changeBytesMin } = this.#policy;
    const isLarge = index.keys.size >= keysMin;
    const isDue =
      current === undefined
        ? isLarge && this.#changesUntilRetry <= 0
        : current.length - current.imageBytes >=
          Math.max(changeBytesMin, changeShare * current.imageBytes);
    if (!isDue) return;
    if (!isLarge) return void this.#inTurn(() => this.#dropCurrent());
    const draft = (this.#draft = { later: [], isAbandoned: false });
    this.#saving = this.#save(draft, index, stamp).finally(() => (this.#draft = undefined));
  }

  /** Like `review`, before `close`. It shortens the next start. */
  async saveIfChanged(index: KeyIndex, stamp: string): Promise<void> {
    await this.#saving;
    this.review(index, stamp, changeShares.closing);
    await this.#saving;
  }

  /** Removes the file, for a disk that is damaged or about to be cleared. */
  async discard(): Promise<void> {
    if (this.#draft !== undefined) this.#draft.isAbandoned = true;
    await this.#saving;
    await this.#inTurn(() => this.#dropCurrent());
    this.#changesUntilRetry = 0;
  }

  /** Completes a first save, or a store that is only ever used briefly would never have one. */
  async close(): Promise<void> {
    if (this.#draft !== undefined && this.#current !== undefined) this.#draft.isAbandoned = true;
    await this.#saving;
    await this.#inTurn(() => this.#closeCurrent());
  }

  async #save(draft: Draft, index: KeyIndex, stamp: string): Promise<void> {
    const image = index.image();
    let file: IndexFile | undefined;
    try {
      if ((await this.#files.freeBytes(this.#directory)) < freeCopiesMin * index.bytes)
        throw new Error('disk space is short');
      file = await this.#files.open(this.#pathOf(draftName), 'create');
      const imageBytes = await writeImage(file, image, stamp, draft);
      if (draft.isAbandoned) return;
      const written = file;
      file = undefined;
      await this.#inTurn(() =>
        this.#adopt({ file: written, imageBytes, length: imageBytes }, draft),
      );
    } catch {
      // The current file would otherwise grow without a bound.
      await this.#inTurn(() => this.#dropCurrent());
    } finally {
      image.pages.close();
      await file?.close().catch(() => undefined);
      await this.#remove(draftName);
      this.#changesUntilRetry = index.keys.size / 4;
    }
  }

  async #adopt(next: Current, { later }: Draft): Promise<void> {
    await this.#closeCurrent();
    this.#current = next;
    if (later.length > 0) await next.file.write(later, next.length);
    for (const { length } of later) next.length += length;
    await this.#files.rename(this.#pathOf(draftName), this.#pathOf(indexName));
    await this.#files.syncDirectory(this.#directory);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return (this.#last = this.#last.then(work).catch(() => this.#dropCurrent()));
  }

  async #dropCurrent(): Promise<void> {
    await this.#closeCurrent();
    await this.#remove(indexName);
  }

  async #closeCurrent(): Promise<void> {
    const current = this.#current;
    this.#current = undefined;
    await current?.file.close().catch(() => undefined);
  }

  /** A file that cannot be removed is harmless: its stamps tell whether it is still valid. */
  #remove(name: string): Promise<void> {
    return this.#files.remove(this.#pathOf(name)).catch(() => undefined);
  }

  #pathOf(name: string): string {
    return join(this.#directory, name);
  }
}

/** Returns the length of the file. */
async function writeImage(
  file: IndexFile,
  { pages, removed }: IndexImage,
  stamp: string,
  draft: Draft,
): Promise<number> {
  let length = 0;
  for (const record of pageRecords(pages)) {
    if (draft.isAbandoned) return length;
    await file.write([record], length);
    length += record.length;
  }
  const last = changeRecord({ keys: [...removed.keys()], entries: [...removed.values()] }, stamp);
  await file.write([last], length);
  return length + last.length;
}

async function replay(
  file: IndexFile,
  stamp: string,
): Promise<(Omit<Current, 'file'> & { readonly index: KeyIndex }) | undefined> {
  const pages: KeyPage[] = [];
  let image: { readonly index: KeyIndex; readonly imageBytes: number } | undefined;
  for await (const record of recordsIn(file)) {
    if (record.kind === 'pages') {
      if (image !== undefined) return undefined;
      pages.push(...record.pages);
      continue;
    }
    const { index } = (image ??= { index: new KeyIndex(pages), imageBytes: record.end });
    record.replay((key, entry) => index.load(key, entry));
    if (record.stamp === stamp) return { ...image, length: record.end };
  }
  return undefined;
}

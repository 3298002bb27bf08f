/**
 * The size of each machine's state, for which disk space is reserved. Replicas report it to the leader. The leader
 * passes it on to its peers, and every node saves it, because a machine that is closed does not report it again after
 * an election or a restart.
 */
import { join } from 'node:path';
import { LogLogError } from '../../../proto/errors.js';
import { DiskError } from '../../disk/disk.js';
import {
  asCount,
  asFields,
  encodeEnvelope,
  readEnvelope,
  replaceFile,
} from '../../disk/json-file.js';
import { withoutWaiting } from '../../disk/waiting-disk.js';
import { machineCursors } from '../../log/cursors.js';
import type { MachineSize } from '../../peers/peer-messages.js';
import type { Store } from '../store.js';

const format = { kind: 'machine-sizes', version: 1 } as const;

/** The file is written again when a size has changed by this share. The reserve for a snapshot allows for twice as much. */
const savedShare = 1 / 16;

/** A smaller change is covered by the fixed reserve, which is at least two segments. */
const savedSegmentShare = 1 / 64;

/** The leader reports this many machines, the largest first. */
const reportedMax = 64;

export class MachineSizes {
  readonly #store: Store;
  /** By the name of the machine's cursor. */
  readonly #bytes = new Map<string, number>();
  #saved: ReadonlyMap<string, number> = new Map();
  #loading: Promise<void> | undefined;
  #saving: Promise<void> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  get totalBytes(): number {
    return this.bytesExcept(undefined);
  }

  /** What a leader tells its peers; undefined if the log has no machine. */
  get report(): { readonly machines: readonly MachineSize[] } | undefined {
    const machines = this.#current.map(([cursor, bytes]) => ({ cursor, bytes }));
    if (machines.length === 0) return undefined;
    return { machines: machines.sort((a, b) => b.bytes - a.bytes).slice(0, reportedMax) };
  }

  bytesExcept(cursor: string | undefined): number {
    const total = this.#current.reduce(
      (sum, [name, bytes]) => sum + (name === cursor ? 0 : bytes),
      0,
    );
    return Math.min(total, Number.MAX_SAFE_INTEGER);
  }

  /** From a replica of the machine, or from the leader. */
  note({ cursor, bytes }: MachineSize): void {
    if (this.#store.tip.cursors.has(cursor)) this.#bytes.set(cursor, bytes);
  }

  /** Reads the file, once, if the log has a machine. Rejects with DiskError. */
  async load(): Promise<void> {
    if (this.#loading === undefined && !this.#hasMachines) return;
    await (this.#loading ??= this.#read());
  }

  /** Saves the sizes if they have changed much. Rejects with DiskError, except for a full disk. */
  async review(): Promise<void> {
    await this.load();
    for (const cursor of this.#bytes.keys())
      if (!this.#store.tip.cursors.has(cursor)) this.#bytes.delete(cursor);
    if (this.#saving !== undefined || !this.#isOutdated) return;
    this.#saving = this.#write().finally(() => (this.#saving = undefined));
    await this.#saving;
  }

  /** Saves the last change, for a node that stops. Never rejects. */
  async close(): Promise<void> {
    await this.#saving?.catch(() => undefined);
    if (this.#loading !== undefined) await this.review().catch(() => undefined);
  }

  get #current(): [cursor: string, bytes: number][] {
    return [...this.#bytes].filter(([cursor]) => this.#store.tip.cursors.has(cursor));
  }

  get #hasMachines(): boolean {
    return [...this.#store.tip.cursors.keys()].some((name) => machineCursors.test(name));
  }

  get #isOutdated(): boolean {
    const bytesMin = savedSegmentShare * this.#store.files.format.segmentBytesMax;
    return this.#current.some(([cursor, bytes]) => {
      const saved = this.#saved.get(cursor) ?? 0;
      return Math.abs(bytes - saved) > Math.max(bytesMin, savedShare * saved);
    });
  }

  async #read(): Promise<void> {
    const { disk, directory } = this.#store.files;
    try {
      const saved = (await readEnvelope(disk, join(directory, format.kind), format)) ?? {};
      const sizes = Object.entries(asFields(saved, format.kind));
      this.#saved = new Map(sizes.map(([cursor, bytes]) => [cursor, asCount(bytes, 'a size')]));
    } catch (error) {
      // Without the file, a machine's space is reserved once a replica or a leader has reported it.
      if (!(error instanceof LogLogError)) throw error;
    }
    for (const [cursor, bytes] of this.#saved)
      if (!this.#bytes.has(cursor)) this.#bytes.set(cursor, bytes);
  }

  async #write(): Promise<void> {
    const { disk, directory } = this.#store.files;
    const sizes = new Map(this.#current);
    const parts = [encodeEnvelope(format, Object.fromEntries(sizes))];
    try {
      await replaceFile(withoutWaiting(disk), directory, format.kind, parts);
      this.#saved = sizes;
    } catch (error) {
      if (!(error instanceof DiskError && error.noSpace)) throw error;
    }
  }
}

/** Collects items into `pack` commands and appends them. */
import type { Client } from '../../client/client.js';
import type { Writer } from '../../client/write/writer.js';
import { CommandCodec, sessionBytes } from '../../machine/command.js';
import type { PackItem } from '../state/packing.js';
import { encodeCommand, machineName } from '../state/stream-command.js';

/** Reading one extent transfers its whole pack. */
export const packBytesMax = 256 * 2 ** 10;

/** The approximate length of an item's JSON, without its path. */
export const itemBytes = 100;

const writeTimeoutMs = 30_000;

export interface PackedChunk {
  readonly item: PackItem;
  readonly chunk: Buffer;
}

export class PackWriter {
  readonly #writer: Writer;
  readonly #packer: number;
  readonly #signal: AbortSignal;
  readonly #codec = new CommandCodec(machineName);
  readonly #waiting: PackedChunk[] = [];
  #bytes = 0;

  constructor(client: Client, packer: number, signal: AbortSignal) {
    // Nodes serve whole batches, so a pack shares its batch with nothing else.
    this.#writer = client.writer({ batchBytes: 1, timeoutMs: writeTimeoutMs });
    this.#packer = packer;
    this.#signal = signal;
  }

  async add(packed: PackedChunk): Promise<void> {
    const bytes = packed.chunk.length + packed.item.path.length + itemBytes;
    if (this.#bytes + bytes > packBytesMax) await this.#write();
    this.#waiting.push(packed);
    this.#bytes += bytes;
  }

  /** Resolves when all items are in the log. */
  async close(): Promise<void> {
    try {
      await this.#write();
    } finally {
      // Longer than the timeout of the entries, whose error names the cause.
      await this.#writer.close({ timeoutMs: 2 * writeTimeoutMs });
    }
  }

  async #write(): Promise<void> {
    const waiting = this.#waiting.splice(0);
    this.#bytes = 0;
    if (waiting.length === 0) return;
    const items = waiting.map(({ item }) => item);
    const payload = Buffer.concat(waiting.map(({ chunk }) => chunk));
    const data = encodeCommand({ op: 'pack', packer: this.#packer, items }, payload);
    const entry = this.#codec.encode({
      kind: 'command',
      session: Buffer.alloc(sessionBytes),
      number: 0,
      data,
    });
    await this.#writer.write(entry, { signal: this.#signal });
  }
}

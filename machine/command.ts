/**
 * What machines write into the log. Each entry says for which machine it is, because several share one log, and who
 * waits for its result:
 *
 * | bytes | field                                                            |
 * | ----- | ---------------------------------------------------------------- |
 * | 4     | `LLm1`, or `LLa1` for an advisory entry                          |
 * | 1     | length of the machine's name                                     |
 * | n     | the name                                                         |
 * | 1     | index into `kinds` or `advisoryKinds`                            |
 * | 8     | session: a random id of the replica that wrote it                |
 * | 4     | number of the command or snapshot in this session, little-endian |
 * | rest  | the payload                                                      |
 *
 * A replica stops at an unknown kind of `LLm1`, because it would compute a different state. Advisory entries do not
 * affect the state, so it ignores unknown ones.
 */
import { machineEntries } from '../proto/buffer-owners.js';
import { LogLogError } from '../proto/errors.js';
import {
  advisoryMagic,
  fieldsBytes,
  machineNameBytesMax,
  movedKind,
  magic,
  sessionBytes,
  startsWith,
} from '../proto/machine-entries.js';
import { ownedCopy } from '../proto/owned-bytes.js';
import type { ValueChecks } from './store/store-values.js';

/**
 * `begin`, `piece` and `end` make a snapshot. `skip` has an offset and `upgrade` a version, as decimal text. The gap is
 * `movedKind`, which has no effect.
 */
const kinds = [
  'command',
  'begin',
  'piece',
  'end',
  'skip',
  'upgrade',
  'command',
  'upgrade',
  undefined,
  'command',
  'upgrade',
] as const;

type Kind = NonNullable<(typeof kinds)[number]>;

/** The kinds from these indexes on have those checks; see `Sent.checks`. */
const firstLossless = 6;
const firstFinite = movedKind + 1;

/** `digest` has the offset of its `compare` entry, a space, and the digest. */
const advisoryKinds = ['compare', 'digest'] as const;

export { sessionBytes };

export interface Sent {
  readonly kind: Kind | (typeof advisoryKinds)[number];
  /** Shared between decoded entries, and not a view of any: it may be kept, but not modified. */
  readonly session: Buffer;
  readonly number: number;
  readonly data: Buffer;
  /**
   * Which values `store.set` rejects. That stops the machine, so the commands and upgrades that earlier releases have written keep
   * their checks, and thereby their effect. Built-in machines store only plain values.
   */
  readonly checks?: ValueChecks;
}

/**
 * What an entry of another writer means to a machine: a piece of a snapshot, a change, or neither. A log that was copied
 * from that of an earlier release also has entries of the application. They count as changes, so that they expire.
 */
export function foreignEntry(
  entry: Buffer,
): { machine: string; id: string } | 'change' | 'neither' {
  const at = magic.length + 1 + (entry[magic.length] ?? 0);
  if (entry.length < at + fieldsBytes) return 'change';
  if (!startsWith(entry, magic)) return startsWith(entry, advisoryMagic) ? 'neither' : 'change';
  const kind = kinds[entry.readUInt8(at)];
  if (kind !== 'piece') return kind === 'command' ? 'change' : 'neither';
  return {
    machine: entry.toString('latin1', 0, at),
    id: entry.toString('latin1', at, at + fieldsBytes),
  };
}

/** The entries of one machine. */
export class CommandCodec {
  /** How its entries begin. */
  readonly #start: Buffer;
  readonly #advisoryStart: Buffer;
  readonly #isChecked: boolean;
  #lastSession: Buffer = Buffer.alloc(sessionBytes);

  /** Throws INVALID_ARGUMENT for a name that is empty or too long. `isChecked` applies to what it encodes. */
  constructor(name: string, { isChecked = false } = {}) {
    this.#isChecked = isChecked;
    const length = Buffer.byteLength(name);
    if (length === 0 || length > machineNameBytesMax) {
      const message = `name of a machine must have 1 to ${machineNameBytesMax} bytes, got ${length}`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    const bytes = Buffer.from(name);
    this.#start = Buffer.concat([magic, Buffer.of(bytes.length), bytes]);
    this.#advisoryStart = Buffer.concat([advisoryMagic, this.#start.subarray(magic.length)]);
  }

  encode({ kind, session, number, data }: Omit<Sent, 'data'> & { data: Uint8Array }): Buffer {
    const at = this.#start.length;
    const entry = machineEntries.allocate(at + fieldsBytes + data.length);
    const isAdvisory = kind === 'compare' || kind === 'digest';
    entry.set(isAdvisory ? this.#advisoryStart : this.#start);
    entry.writeUInt8(isAdvisory ? advisoryKinds.indexOf(kind) : this.#indexOf(kind), at);
    entry.set(session, at + 1);
    entry.writeUInt32LE(number, at + 1 + sessionBytes);
    entry.set(data, at + fieldsBytes);
    return entry;
  }

  /** Undefined for what this machine did not write. */
  decode(entry: Buffer): Sent | undefined {
    const at = this.#start.length;
    const kind = entry.length < at + fieldsBytes ? undefined : this.#kindOf(entry);
    if (kind === undefined) return undefined;
    return {
      kind,
      session: this.#sessionAt(entry, at + 1),
      number: entry.readUInt32LE(at + 1 + sessionBytes),
      data: entry.subarray(at + fieldsBytes),
      checks: checksOf(entry.readUInt8(at)),
    };
  }

  #indexOf(kind: Kind): number {
    return this.#isChecked ? kinds.lastIndexOf(kind) : kinds.indexOf(kind);
  }

  /** Consecutive entries mostly have the same session, and comparing it is cheaper than creating a view. */
  #sessionAt(entry: Buffer, at: number): Buffer {
    if (!startsWith(entry, this.#lastSession, at))
      this.#lastSession = ownedCopy(entry.subarray(at, at + sessionBytes));
    return this.#lastSession;
  }

  #kindOf(entry: Buffer): Sent['kind'] | undefined {
    const at = this.#start.length;
    const index = entry.readUInt8(at);
    if (!startsWith(entry, this.#start)) {
      return startsWith(entry, this.#advisoryStart) ? advisoryKinds[index] : undefined;
    }
    if (index < kinds.length) return kinds[index];
    const message = 'a later version of LogLog has written to this machine; upgrade this replica';
    throw new LogLogError('FORMAT_UNKNOWN', message);
  }
}

function checksOf(index: number): ValueChecks {
  if (index >= firstFinite) return 'finite';
  return index >= firstLossless ? 'lossless' : 'none';
}

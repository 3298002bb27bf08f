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
 * affect the state, so it ignores unknown ones; version 0.1.0 ignores them all.
 */
import { isUtf8 } from 'node:buffer';
import { LogLogError } from '../proto/errors.js';

const magic = Buffer.from('LLm1');
const advisoryMagic = Buffer.from('LLa1');

/** There is a cursor `machine/NAME`, and cursors have at most 256 bytes. */
const nameBytesMax = 200;

/** `begin`, `piece` and `end` make a snapshot. `skip` has an offset and `upgrade` a version, as decimal text. */
const kinds = ['command', 'begin', 'piece', 'end', 'skip', 'upgrade'] as const;

/** `digest` has the offset of its `compare` entry, a space, and the digest. */
const advisoryKinds = ['compare', 'digest'] as const;

export const sessionBytes = 8;

export interface Sent {
  readonly kind: (typeof kinds | typeof advisoryKinds)[number];
  readonly session: Buffer;
  readonly number: number;
  readonly data: Buffer;
}

/** After the name. */
const fieldsBytes = 1 + sessionBytes + 4;

/** The machine that an entry is for. Undefined unless the entry has a complete header. */
export function machineNameIn(entry: Buffer): string | undefined {
  if (!startsWith(entry, magic) && !startsWith(entry, advisoryMagic)) return undefined;
  const length = entry[magic.length] ?? 0;
  const end = magic.length + 1 + length;
  if (length === 0 || length > nameBytesMax || entry.length < end + fieldsBytes) return undefined;
  const name = entry.subarray(end - length, end);
  return isUtf8(name) ? name.toString() : undefined;
}

/** The entries of one machine. */
export class CommandCodec {
  /** How its entries begin. */
  readonly #start: Buffer;
  readonly #advisoryStart: Buffer;

  /** Throws INVALID_ARGUMENT for a name that is empty or too long. */
  constructor(name: string) {
    const bytes = Buffer.from(name);
    if (bytes.length === 0 || bytes.length > nameBytesMax) {
      const message = `name of a machine must have 1 to ${nameBytesMax} bytes, got ${bytes.length}`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    this.#start = Buffer.concat([magic, Buffer.of(bytes.length), bytes]);
    this.#advisoryStart = Buffer.concat([advisoryMagic, this.#start.subarray(magic.length)]);
  }

  encode({ kind, session, number, data }: Sent): Buffer {
    const at = this.#start.length;
    const entry = Buffer.allocUnsafe(at + fieldsBytes + data.length);
    const isAdvisory = kind === 'compare' || kind === 'digest';
    entry.set(isAdvisory ? this.#advisoryStart : this.#start);
    entry.writeUInt8(isAdvisory ? advisoryKinds.indexOf(kind) : kinds.indexOf(kind), at);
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
      session: entry.subarray(at + 1, at + 1 + sessionBytes),
      number: entry.readUInt32LE(at + 1 + sessionBytes),
      data: entry.subarray(at + fieldsBytes),
    };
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

/** For a few bytes, a loop is faster than a call into native code. */
export function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  for (let at = 0; at < prefix.length; at += 1) if (bytes[at] !== prefix[at]) return false;
  return true;
}

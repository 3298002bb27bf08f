/**
 * The header of the entries that state machines write; machine/command.ts has the full layout. It is all that a node
 * reads of an entry, and only to make sure that it never reclaims an application's own.
 */
import { isUtf8 } from 'node:buffer';

export const magic: Buffer = Buffer.from('LLm1');
export const advisoryMagic: Buffer = Buffer.from('LLa1');

/** There is a cursor `machine/NAME`, and cursors have at most 256 bytes. */
export const machineNameBytesMax = 200;

export const sessionBytes = 8;

/** The fields after the name: kind, session and number. */
export const fieldsBytes: number = 1 + sessionBytes + 4;

/** The machine that an entry is for. Undefined unless the entry has a complete header. */
export function machineNameIn(entry: Buffer): string | undefined {
  if (!startsWith(entry, magic) && !startsWith(entry, advisoryMagic)) return undefined;
  const length = entry[magic.length] ?? 0;
  const end = magic.length + 1 + length;
  if (length === 0 || length > machineNameBytesMax || entry.length < end + fieldsBytes)
    return undefined;
  const name = entry.subarray(end - length, end);
  return isUtf8(name) ? name.toString() : undefined;
}

/** For a few bytes, a loop is faster than a call into native code. */
export function startsWith(bytes: Buffer, prefix: Buffer, from = 0): boolean {
  for (let at = 0; at < prefix.length; at += 1) if (bytes[from + at] !== prefix[at]) return false;
  return true;
}

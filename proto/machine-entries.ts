/**
 * The header of the entries that state machines write; machine/command.ts has the full layout. Nodes and readers look for it
 * only in the part of a log that a release before 0.13.0 has written, where such records lie between entries.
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

/** The kind of the last record of a machine in a log that it leaves. Releases before 0.13.0 stop at it, as at any unknown kind. */
export const movedKind = 8;

export function movedRecord(machine: string): Buffer {
  return recordOf(machine, movedKind, '');
}

/**
 * The command that tells the streams of a restore or recovery, so that they reuse no offset (streams/state/lineages.ts). `end` is
 * where the surviving history ends.
 */
export function restoredRecord(lineage: number, end: number): Buffer {
  return recordOf(
    'streams',
    0,
    `${JSON.stringify({ version: 1, op: 'restored', lineage, end })}\n`,
  );
}

/** The header of `restoredRecord`. No replica writes it, because its session and number are zero. */
const restoredHeader = recordOf('streams', 0, '');

export function isRestoredRecord(entry: Buffer): boolean {
  return startsWith(entry, restoredHeader);
}

/** A record that no replica waits for. */
function recordOf(machine: string, kind: number, payload: string): Buffer {
  const name = Buffer.from(machine);
  const fields = Buffer.alloc(fieldsBytes).fill(kind, 0, 1);
  return Buffer.concat([magic, Buffer.of(name.length), name, fields, Buffer.from(payload)]);
}

/** Whether an earlier release has written this for a machine. `recordsEnd` is that of the entry's page. */
export function isOldRecord(
  entry: { readonly offset: number; readonly data: Buffer },
  recordsEnd = 0,
): boolean {
  return entry.offset < recordsEnd && machineNameIn(entry.data) !== undefined;
}

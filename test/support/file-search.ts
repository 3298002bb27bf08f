/** Searches every file below a directory for a text, also where a plain search would miss it. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { blocksIn, entriesIn, footerBytes, Scanner } from '../../machine/level/level-blocks.js';

/** A text that occurs nowhere else, and is valid in any name. */
export function newMarker(): string {
  return randomBytes(12).toString('hex');
}

/** Returns the relative paths of the files that have the text. A file that vanishes meanwhile has nothing. */
export function filesWith(directory: string, text: string): string[] {
  // Binary values of keys are stored in base64, and the saved index has prefixes in UTF-16.
  const base64 = [0, 1, 2].map((at) => Buffer.from(text.slice(at)).toString('base64').slice(0, -4));
  const needles = [text, ...base64].map((each) => Buffer.from(each));
  needles.push(Buffer.from(text, 'utf16le'));
  const hasText = (bytes: Buffer): boolean => needles.some((needle) => bytes.includes(needle));
  return filesBelow(directory)
    .filter((path) => contentsOf(path).some(hasText))
    .map((path) => relative(directory, path));
}

function filesBelow(directory: string): string[] {
  return unlessGone(() => readdirSync(directory, { withFileTypes: true })).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return filesBelow(path);
    // Closing a descriptor of LevelDB's empty lock file would release a lock of this process.
    return entry.isFile() && entry.name !== 'LOCK' ? path : [];
  });
}

function contentsOf(path: string): Buffer[] {
  return unlessGone(() => [readFileSync(path)]).flatMap((bytes) =>
    path.endsWith('.ldb') ? [bytes, ...decodedTable(bytes)] : bytes,
  );
}

/** Every key and value in a table of LevelDB, dead ones included. Its blocks are compressed, and its keys share prefixes. */
function decodedTable(table: Buffer): Buffer[] {
  const isComplete = table.subarray(-8).toString('hex') === '57fb808b247547db';
  if (!isComplete) return [];
  const footer = new Scanner(table, table.length - footerBytes);
  footer.blockRange();
  const index = footer.blockRange();
  return [index, ...blocksIn(table.subarray(index.offset, index.end))].flatMap(({ offset, end }) =>
    [...entriesIn(table.subarray(offset, end))].flatMap(([key, value]) => [
      Buffer.from(key, 'latin1'),
      value,
    ]),
  );
}

function unlessGone<Item>(read: () => Item[]): Item[] {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

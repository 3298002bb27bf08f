/** The file that keeps a private directory out of Git, and the other files that an empty directory may have. */
export const ignoreFileName = '.gitignore';

/** Files that keep an empty directory in Git, and what file systems and file managers create in one. */
const placeholders: ReadonlySet<string> = new Set([
  ignoreFileName,
  '.gitkeep',
  '.keep',
  'lost+found',
  '.snapshot',
  '.DS_Store',
  'Thumbs.db',
  'desktop.ini',
]);

/** A directory that has only such files counts as empty. */
export function isPlaceholder(name: string): boolean {
  return placeholders.has(name);
}

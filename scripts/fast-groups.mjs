// Which files of `npm test` share a process. Loading and warming up the product takes longer than most files do.
// An entry is the beginning of a path below test/, so a new file does not move any other.

/** These change or measure the whole process. The list also applies to the simulations; see slow-phases.mjs. */
const alone = [
  'cli/output.test',
  'embed/idle-threads.test',
  'server/api/flow-control.test',
  'server/observe/tracing.test',
  'simulation/log/recent.slow',
  'simulation/log/segment-memory.slow',
];

/** Longest first. Three run at a time, because some often wait. A file is in the group with its longest entry. */
const groups = {
  server: ['server/'],
  streams: ['streams/'],
  records: ['records/', 'embed/', 'host/', 'machine/'],
  network: [
    'client/',
    ...['access', 'api', 'node', 'observe', 'peers'].map((name) => `server/${name}/`),
  ],
  others: [''],
};

/**
 * @param {string} file A compiled test, relative to the repository.
 * @param {string} entry
 */
export function matches(file, entry) {
  return file.startsWith(`dist/test/${entry}`);
}

/**
 * Returns the file's entry in `alone`, if it needs its own process.
 *
 * @param {string} file
 */
export function aloneEntryOf(file) {
  return alone.find((entry) => matches(file, entry));
}

/** @param {string} file */
function groupOf(file) {
  const own = aloneEntryOf(file);
  if (own !== undefined) return own;
  const [[name]] = Object.entries(groups)
    .flatMap(([name, entries]) => entries.map((entry) => [name, entry]))
    .filter(([, entry]) => matches(file, entry))
    .toSorted(([, a], [, b]) => b.length - a.length);
  return name;
}

/**
 * @param {readonly string[]} files
 * @returns {{ name: string, files: string[] }[]} In the order in which to start them.
 */
export function groupFiles(files) {
  return [...Object.keys(groups), ...alone]
    .map((name) => ({ name, files: files.filter((file) => groupOf(file) === name) }))
    .filter((group) => group.files.length > 0);
}

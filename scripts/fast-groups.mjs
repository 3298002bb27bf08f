// Which files of `npm test` share a process. Loading and warming up the product takes longer than most files do.
// An entry is the beginning of a path below test/, so a new file does not move any other.

/** These change or measure the whole process. */
const alone = [
  'api/flow-control.test',
  'cli/output.test',
  'compat/deprecated.test',
  'log/recent.test',
  'machine/application-memory.test',
  'observe/tracing.test',
  'peers/peer-transport.test',
];

/**
 * Longest first. Three run at a time, because `jobs` and `network` often wait. A file is in the group with
 * its longest entry.
 */
const groups = {
  streams: ['streams/', 'space/'],
  jobs: ['jobs/', 'embed/', 'socket-io/'],
  others: [''],
  logs: ['logs/', 'archive/', 'replica/'],
  machine: ['machine/', 'cli/', 'console/'],
  network: ['node/', 'client/', 'api/', 'access/', 'peers/', 'observe/'],
};

/**
 * @param {string} file A compiled test, relative to the repository.
 * @param {string} entry
 */
export function matches(file, entry) {
  return file.startsWith(`dist/test/${entry}`);
}

/** @param {string} file */
function groupOf(file) {
  const own = alone.find((entry) => matches(file, entry));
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

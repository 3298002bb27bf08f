// `npm test`: runs the *.test.ts files, in the shared processes of fast-groups.mjs.
// `npm test -- PATH …` selects folders, or files that then get their own process.
// `npm test -- --group=NAME` runs one shared process.
import { groupFiles } from './fast-groups.mjs';
import { ownProcess, runProcesses, sourceOf, testFiles } from './run-tap.mjs';
import {
  commandWith,
  filtersTests,
  refuse,
  seedsFromVariables,
  splitArguments,
} from './test-arguments.mjs';

const groupOption = '--group=';

const { files, isInFolders, options } = splitArguments(process.argv.slice(2));
const seeds = seedsFromVariables();

function selectGroups() {
  const all = groupFiles(testFiles('.test.js').filter(isInFolders));
  if (all.length === 0)
    return files.length > 0
      ? []
      : refuse("no *.test.ts file is selected; use 'npm run test:slow' for *.slow.ts files");
  const name = options.find((each) => each.startsWith(groupOption))?.slice(groupOption.length);
  const groups = all.filter((group) => name === undefined || group.name === name);
  if (groups.length > 0) return groups;
  return refuse(`--group needs one of ${all.map((each) => each.name).join(', ')}; got '${name}'`);
}

/** @returns {import('./run-tap.mjs').TestProcess[]} */
function selectProcesses() {
  const groups = selectGroups();
  if (filtersTests(options)) return groups.flatMap((group) => group.files).map(ownProcess);
  return groups.map((group) => ({
    ...group,
    shared: 'whole',
    collectsRarely: group.files.length > 1,
  }));
}

const { passed } = await runProcesses([...files.map(ownProcess), ...selectProcesses()], {
  args: options.filter((each) => !each.startsWith(groupOption)),
  env: {
    TEST_SEED: seeds.seed,
    TEST_SEEDS: seeds.count,
    // These tests use no network. With extra CAs, every process parses all root certificates at startup.
    NODE_EXTRA_CA_CERTS: undefined,
  },
  onFailure: (file) =>
    console.log(`# To repeat it: ${commandWith(seeds, ['npm test --', sourceOf(file)])}`),
  repeatProcess: (group) => commandWith(seeds, [`npm test -- ${groupOption}${group}`]),
});
process.exitCode = passed ? 0 : 1;

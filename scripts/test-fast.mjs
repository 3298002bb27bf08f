// `npm test`: runs the *.test.ts files, in the shared processes of fast-groups.mjs.
// `npm test -- FILE …` gives each file its own process, and `npm test -- --group=NAME` runs one shared process.
import { groupFiles } from './fast-groups.mjs';
import { runProcesses, runTap, testFiles } from './run-tap.mjs';

// These tests use no network. With extra CAs, every process parses all root certificates at startup.
const env = { NODE_EXTRA_CA_CERTS: undefined };

const groupOption = '--group=';

/** @param {string[]} args */
function runGroups(args) {
  const all = groupFiles(testFiles('.test.js'));
  const name = args.find((each) => each.startsWith(groupOption))?.slice(groupOption.length);
  const groups = all.filter((group) => name === undefined || group.name === name);
  if (groups.length === 0) {
    console.error(`--group needs one of ${all.map((each) => each.name).join(', ')}; got '${name}'`);
    process.exit(2);
  }
  return runProcesses(
    groups.map((group) => ({ ...group, shared: 'whole', collectsRarely: group.files.length > 1 })),
    {
      args: args.filter((each) => !each.startsWith(groupOption)),
      env,
      onFailure: (file) => console.log(`# To repeat it: npm test -- ${file}`),
      repeatProcess: (group) => `npm test -- ${groupOption}${group}`,
    },
  );
}

const args = process.argv.slice(2);
// Tap's filters apply to top-level tests, which in a shared process are the files.
const selectsTests = args.some((each) => /^([^-]|-[gO]|--grep|--only)/.test(each));
const passed = selectsTests ? runTap(args, env) : runGroups(args);
process.exitCode = passed ? 0 : 1;

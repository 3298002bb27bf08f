// The tests of third-party hosts: frameworks, operating systems, package managers and other languages. They install much,
// and few changes can affect them, so `.ci/run` selects them by the paths that have changed.
import { spawnSync } from 'node:child_process';
import { root } from './run-tap.mjs';

/** Each host test, and `npm test` on Node.js 20, has passed with its paths as they are in this commit. */
const verifiedCommit = '6f5432fd765ed354fcae1dab6e494ed1431ae6e7';

const pinnedVersions = 'test/interop/third-party.ts';
const hostProcess = 'test/hosts/host-process.ts';
const takeoverProgram = 'test/hosts/takeover-program.ts';
const embedding = [pinnedVersions, hostProcess, 'embed/'];
const frameworks = [...embedding, 'docs/guide/frameworks.md'];
const packaging = ['package.json', 'scripts/build.mjs', 'scripts/setup.mjs'];
const npm = [pinnedVersions, ...packaging, 'README.md', 'test/project/install-commands.ts'];
const http = [pinnedVersions, 'test/interop/programs/', 'streams/http/'];
const stores = ['jobs/stores/', 'jobs/key', 'jobs/state/stored-keys.ts'];

/** For each test, the beginnings of the paths that select it. So does a change to the test itself. */
export const hostTests = {
  'deploy/kubernetes': ['deploy/kubernetes.yaml', 'docs/operations/zones.md'],
  'deploy/systemd': ['deploy/loglog', 'docs/operations/zones.md', 'test/deploy/boot-systemd.sh'],
  'examples/other-languages': ['examples/clients/', 'proto/loglog/v1/'],
  'hosts/next': [...frameworks, 'examples/nextjs/'],
  'hosts/pm2': [...embedding, 'examples/nestjs/', 'docs/guide/processes.md'],
  'hosts/pm2-stores': [...embedding, ...stores, 'test/interop/programs/stores-application.mjs'],
  'hosts/runtimes': [...embedding, takeoverProgram, 'server/disk/'],
  'hosts/servers': frameworks,
  'hosts/test-runners': frameworks,
  'hosts/windows': [...embedding, takeoverProgram, 'server/disk/', 'cli/serve/'],
  'interop/ai-sdk': [...http, hostProcess, 'streams/resumable', 'docs/guide/background-work.md'],
  'interop/better-sqlite3': [pinnedVersions, 'machine/sqlite'],
  'interop/failover': http,
  'interop/hosts': [...http, 'test/interop/nginx.ts'],
  'interop/nestjs': [
    pinnedVersions,
    hostProcess,
    'test/interop/programs/',
    'examples/nestjs/',
    'jobs/bullmq/',
    'streams/socket-io/',
    'docs/guide/replace-redis.md',
    'test/interop/bull-board.ts',
  ],
  'interop/stores': [
    pinnedVersions,
    hostProcess,
    ...stores,
    'test/interop/programs/stores-',
    'docs/guide/stores.md',
  ],
  'project/newest-npm': npm,
  'project/oldest-npm': npm,
};

/** `.ci/run --all` repeats `npm test` on these releases of Node.js. Otherwise the paths select only the first. */
export const nodeVersions = ['20.15.1', '20.20.2', '22.23.3', '26.15.1'];
const nodeVersionPaths = [
  ...packaging,
  'tsconfig.json',
  '.taprc',
  'scripts/plain-',
  'scripts/run-tap.mjs',
  'scripts/test-arguments.mjs',
  'scripts/test-fast.mjs',
  'scripts/test-process.mjs',
];

/** @param {string} file A compiled test, relative to the repository. */
const hostOf = (file) => /^dist\/test\/(.*)\.slow\.js$/.exec(file)?.[1] ?? '';

/** @param {string} file */
export function isHostTest(file) {
  return Object.hasOwn(hostTests, hostOf(file));
}

/**
 * The files that differ from the verified commit, or are untracked. Without Git or that commit, any file may have changed.
 *
 * @returns {string[] | 'unknown'}
 */
export function changedPaths() {
  const results = [
    ['diff', '--name-only', '--no-renames', '-z', verifiedCommit, '--'],
    ['ls-files', '--others', '--exclude-standard', '-z'],
  ].map((args) => spawnSync('git', args, { cwd: root, encoding: 'utf8' }));
  if (results.some(({ status }) => status !== 0)) return 'unknown';
  return results.flatMap(({ stdout }) => stdout.split('\0')).filter(Boolean);
}

/** @type {(prefixes: string[], changed: string[] | 'unknown') => boolean} */
function isAffected(prefixes, changed) {
  return changed === 'unknown' || changed.some((path) => prefixes.some((p) => path.startsWith(p)));
}

/**
 * Omits the host tests that no changed path selects.
 *
 * @type {(files: string[], changed: string[] | 'unknown') => string[]}
 */
export function selectByPaths(files, changed) {
  return files.filter((file) => {
    if (!isHostTest(file)) return true;
    const host = hostOf(file);
    return isAffected([`test/${host}.slow.ts`, ...hostTests[host]], changed);
  });
}

/** @param {string[] | 'unknown'} changed */
export function nodeVersionsFor(changed) {
  return isAffected(nodeVersionPaths, changed) ? nodeVersions.slice(0, 1) : [];
}

// The tests of third-party hosts: frameworks, runtimes, operating systems, package managers and other languages. They
// install much, so each runs only after one of its paths has changed (host-passes.mjs). So do the long tests of one
// page of the manual or one part of the project, unless they check a guarantee.
//
// Every product file selects a test that runs its code. Only a file that exists for the sake of several hosts selects more.

const pinnedVersions = 'test/support/third-party.ts';
const hostProcess = 'test/support/host-process.ts';
const takeoverProgram = 'test/third-party/platforms/takeover-program.ts';
const pm2 = [pinnedVersions, hostProcess, 'test/support/pm2-daemon.ts'];
const bundler = 'scripts/bundle.mjs';
const lockFile = 'package-lock.json';
const host = [pinnedVersions, hostProcess];
const frameworks = [...host, 'docs/guide/frameworks.md'];
const packaging = ['package.json', 'scripts/build.mjs', 'scripts/setup.mjs'];
const npm = [
  pinnedVersions,
  ...packaging,
  'README.md',
  'test/third-party/toolchains/install-commands.ts',
];

/** @type {(directory: string, names: string[]) => string[]} */
const below = (directory, names) => names.map((name) => `${directory}/${name}`);

/** @type {(...names: string[]) => string[]} */
const operations = (...names) => names.map((name) => `docs/operations/${name}.md`);

const testsOfParts = {
  'archive/s3-store': [
    'server/archive/stores/s3-store.ts',
    'test/server/archive/store-contract.ts',
  ],
  'bench/scale': ['bench/scale/'],
  'console/console-pages': ['console/web/', 'test/console/console-page.ts'],
  'console/record-pages': ['console/backend/', 'test/console/console-page.ts'],
  'deploy/pods': ['deploy/Dockerfile', 'deploy/kubernetes.yaml'],
  'interop/example-sizes': [
    ...below('examples', ['agent-sessions/', 'audit-log/', 'key-value/', 'streams-web/']),
    'test/streams/sse-events.ts',
  ],
  'interop/node-versions': [pinnedVersions, lockFile, 'test/third-party/programs/smoke.mjs'],
  'node/upgrade': ['server/peers/', 'server/raft/', 'test/support/next-release.ts'],
  'observe/group-metrics': ['server/observe/'],
  'project/host-passes': below('scripts', ['host-passes.', 'slow-phases.', 'test-slow.']),
  'project/programs': ['test/support/command-line.ts', 'bench/command.ts'],
  'project/test-commands': below('scripts', [
    'fast-groups.',
    'test-arguments.',
    'test-fast.',
    'test-slow.',
  ]),
  'runbooks/cluster-commands': [
    ...operations('archive', 'backup-and-recovery', 'deployment', 'membership', 'named-logs'),
    ...operations('retention', 'troubleshooting', 'upgrades'),
    'docs/reference/versions.md',
  ],
  'runbooks/default-log': operations('backup-and-recovery'),
  'runbooks/jobs': [...operations('troubleshooting'), 'test/manual/runbooks/job-site.ts'],
  'runbooks/maintenance': ['server/offline/', ...operations('backup-and-recovery', 'retention')],
  'runbooks/procedures': [
    'server/archive/',
    ...operations('archive', 'backup-and-recovery', 'named-logs', 'troubleshooting'),
  ],
  'runbooks/zones': operations('zones'),
  'streams/conformance': ['streams/http/'],
};

/** For each test, the beginnings of the paths that select it. So does a change to the test itself. */
export const hostTests = {
  ...testsOfParts,
  'deploy/kubernetes': ['deploy/kubernetes.yaml', 'docs/operations/zones.md'],
  'deploy/systemd': [
    'cli/',
    ...below('server', ['access/', 'api/', 'identity/', 'settings/']),
    'deploy/loglog',
    'docs/operations/zones.md',
    'test/third-party/platforms/boot-systemd.sh',
  ],
  'examples/other-languages': ['examples/clients/', 'proto/loglog/v1/'],
  'hosts/next': [...frameworks, bundler, 'embed/thread/worker-thread.ts', 'examples/nextjs/'],
  'hosts/oldest-node': [
    ...packaging,
    'tsconfig.json',
    '.taprc',
    ...below('scripts', ['plain-', 'run-tap.', 'test-arguments.', 'test-fast.', 'test-process.']),
  ],
  'hosts/outbox': [
    hostProcess,
    'docs/guide/recipes.md',
    'test/third-party/frameworks/outbox-',
    'test/third-party/libraries/postgres.ts',
  ],
  'hosts/pm2': [...pm2, 'embed/shutdown-signals.ts', 'examples/nestjs/', 'docs/guide/running.md'],
  'hosts/pm2-redis': [
    ...pm2,
    'embed/shutdown-signals.ts',
    'test/third-party/programs/deployed-application.mjs',
  ],
  'hosts/pm2-stores': [
    ...pm2,
    ...below('records/keys/stores', ['rate-limit-store.ts', 'sessions.ts']),
    'test/third-party/programs/stores-application.mjs',
  ],
  'hosts/recipes': [
    ...frameworks,
    'test/manual/recipes/',
    'docs/guide/recipes.md',
    'docs/guide/stores.md',
  ],
  'hosts/runtimes': [
    ...host,
    takeoverProgram,
    bundler,
    lockFile,
    'index.ts',
    ...['client/', 'common/', 'embed/', 'proto/'],
    ...below('server', ['disk/', 'index.ts', 'log/', 'node/', 'repair/', 'replica/']),
  ],
  'hosts/servers': [...frameworks, 'embed/open.ts'],
  'hosts/test-runners': [...frameworks, bundler, 'machine/', 'proto/copies.ts', 'testing/'],
  'hosts/toolchains': [
    ...frameworks,
    ...packaging,
    'README.md',
    'test/third-party/toolchains/toolchain-program.ts',
    'common/file-handle.ts',
  ],
  'hosts/windows': [
    ...host,
    takeoverProgram,
    ...below('cli/serve', ['dev.ts', 'local-cluster.ts', 'subprocess.ts']),
    ...below('embed/directory', ['directory-socket.ts', 'named-pipe.ts']),
    'server/disk/',
  ],
  'interop/ai-sdk': [
    ...host,
    ...below('streams', ['resumable', 'workers/']),
    'test/third-party/programs/ai-',
    'docs/guide/background-work.md',
  ],
  'interop/better-sqlite3': [pinnedVersions, 'machine/sqlite/'],
  'interop/failover': [
    pinnedVersions,
    'common/certificates.ts',
    'test/third-party/programs/express-node.mjs',
  ],
  'interop/hosts': [
    pinnedVersions,
    ...below('streams', [
      'api/',
      'http/fetch-adapter.',
      'service/',
      'shards/',
      'state/',
      'tiering/',
    ]),
    ...below('streams', ['entry-decoder.', 'open-streams.', 'reply-status.', 'streams']),
    ...below('test/third-party/libraries', [
      'nginx.ts',
      'programs/hosts.mjs',
      'programs/readers.mjs',
    ]),
  ],
  'interop/nestjs': [
    ...host,
    ...[
      'records/jobs/bullmq/',
      'streams/socket-io/',
      'examples/nestjs/',
      'docs/guide/replace-redis.md',
    ],
    ...below('test/third-party/libraries', ['bull-board.ts', 'programs/replace-redis.mts']),
  ],
  'interop/stores': [
    ...host,
    'host/',
    ...below('records', [
      'command.',
      'core/',
      'inspector.',
      'jobs/state/',
      'locks/',
      'machine.',
      'op',
      'service/',
    ]),
    ...below('records/keys', ['key', 'operations.', 'stores/express-session.', 'stores/index.']),
    'test/third-party/programs/stores-',
    'docs/guide/stores.md',
  ],
  'interop/stores-differential': [
    ...host,
    ...below('records/keys/stores', ['key', 'rate-limit-', 'rounds.', 'session', 'throttler-']),
    'test/third-party/programs/differential',
  ],
  'project/newest-npm': [...npm, lockFile],
  'project/oldest-npm': npm,
};

/** These install the last commit instead of the working tree. */
export const testsOfLastCommit = ['interop/failover', 'project/newest-npm', 'project/oldest-npm'];

/**
 * The key of a test in `hostTests`, or undefined for another test.
 *
 * @param {string} file A compiled test, relative to the repository.
 */
export function hostOf(file) {
  const name = /^dist\/test\/(.*)\.slow\.js$/.exec(file)?.[1] ?? '';
  return Object.hasOwn(hostTests, name) ? name : undefined;
}

/** @type {(path: string, name: string) => boolean} */
export function selects(path, name) {
  return [`test/${name}.slow.ts`, ...hostTests[name]].some((prefix) => path.startsWith(prefix));
}

/** Every section of the manual that has a command or a program is run by a test, or is listed here with a reason. */
import t from 'tap';
import { filesBelow, readText } from '../../project/repository.js';
import { recipes } from '../recipes/inventory.js';
import { blocks, isCode } from './manual.js';

/** The tests that take the code from a section, or from a whole page, without naming it as `page.md: Heading`. */
const readBy: Readonly<Record<string, string>> = {
  'README.md: Install': 'third-party/toolchains/install-commands.ts',
  'tutorial.md': 'manual/tutorial.slow.ts',
  'three-nodes.md': 'manual/tutorial.slow.ts',
  'running.md: The command line': 'embed/directory/recipes.slow.ts',
  'running.md: PM2': 'third-party/pm2/pm2.slow.ts',
  'jobs.md: Sandboxed processors': 'embed/directory/recipes.slow.ts',
  'background-work.md: Resumable replies': 'third-party/libraries/ai-sdk.slow.ts',
  'recipes.md: An outbox in PostgreSQL': 'third-party/libraries/outbox.slow.ts',
  'state-machines.md: SQLite': 'third-party/libraries/better-sqlite3.slow.ts',
  'frameworks.md: Next.js': 'third-party/frameworks/next.slow.ts',
  'frameworks.md: Vite': 'third-party/frameworks/servers.slow.ts',
  'frameworks.md: Vitest': 'third-party/toolchains/test-runners.slow.ts',
  'frameworks.md: Jest': 'third-party/toolchains/test-runners.slow.ts',
  'frameworks.md: webpack': 'third-party/toolchains/toolchains.slow.ts',
  'zones.md: A node per core': 'third-party/platforms/systemd.slow.ts',
  'troubleshooting.md: Key limit of the job store': 'manual/runbooks/job-site.ts',
  'troubleshooting.md: Jobs stay waiting': 'manual/runbooks/jobs.slow.ts',
  'troubleshooting.md: Jobs stay active': 'manual/runbooks/jobs.slow.ts',
  'troubleshooting.md: Stalled jobs': 'manual/runbooks/jobs.slow.ts',
};

/** These tests have their own copy of the code, in a larger program or script. */
const copiedIn: Readonly<Record<string, string>> = {
  'README.md: LogLog': 'third-party/toolchains/install-commands.ts',
  'embedding.md: Bundling': 'project/bundles.slow.ts',
  'streams.md: Express': 'third-party/programs/hosts.mjs',
  'streams.md: Fastify': 'third-party/programs/hosts.mjs',
  'streams-in-applications.md: Fetch API': 'third-party/programs/hosts.mjs',
  'retention.md: Delete an entry that stops reclaiming': 'cli/application-directory.slow.ts',
  'deployment.md: systemd': 'third-party/platforms/boot-systemd.sh',
};

const variables = 'it only sets variables';
const kubectl =
  'kubectl exec needs a container engine; test/third-party/platforms runs the pods as local processes';

const notRun: Readonly<Record<string, string>> = {
  'frameworks.md: Serverless functions': variables,
  'deployment.md: Threads': variables,
  'troubleshooting.md: Quotas': variables,
  'deployment.md: Docker': 'it needs a container engine',
  'deployment.md: Kubernetes': kubectl,
  'named-logs.md: Scale on Kubernetes': kubectl,
  'archive.md: Setup': 'it installs the latest release of the SDK, and the tests pin theirs',
  'troubleshooting.md: Space that is reserved for root': 'it changes a block device',
};

const listed = { ...readBy, ...copiedIn, ...notRun };
const tests = filesBelow('test', '.ts').filter(
  (path) => !/(coverage\.test|inventory)\.ts$/.test(path),
);
const sources = tests.map(readText).join();
const runAsRecipe = recipes
  .filter(({ use }) => use?.kind !== 'excluded')
  .flatMap(({ files }) => Object.values(files));

const unmarked = blocks.filter((block) => isCode(block) && !block.isMarked);
const keysOf = (section: string): string[] => [section, section.replace(/:.*/, '')];

t.test('a test runs the code of every section', async (t) => {
  const untested = unmarked
    .filter(({ code, section }) => !runAsRecipe.includes(code) && !sources.includes(`'${section}'`))
    .filter(({ section }) => !keysOf(section).some((key) => key in listed));
  t.same(
    [...new Set(untested.map(({ section }) => section))],
    [],
    'mark the block with `test: run`, or run it with codeIn or Procedure',
  );
});

t.test('every listed section and test exists', async (t) => {
  const keys = new Set(unmarked.flatMap(({ section }) => keysOf(section)));
  t.same(
    Object.keys(listed).filter((key) => !keys.has(key)),
    [],
  );
  for (const file of Object.values({ ...readBy, ...copiedIn }))
    t.ok(readText(`test/${file}`), file);
});

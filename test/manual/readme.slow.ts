/** Runs the first blocks of the README one after another, on the default ports of a network namespace. */
import { spawnSync } from 'node:child_process';
import { copyFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { repositoryRoot } from '../project/repository.js';
import { HostProcess, until } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';
import { codeIn } from './runbooks/manual.js';

const inNamespace = ['unshare', '-rn', 'sh', '-c'] as const;
const skip =
  spawnSync(inNamespace[0], [...inNamespace.slice(1), 'ip link set lo up']).status !== 0 &&
  'network namespaces are unavailable';

/** Throws after a warning, which a slow host can cause, so that only entries are left to compare. */
function entriesOf({ output }: HostProcess): string {
  if (/warn/i.test(output)) throw new Error(`unexpected warning: ${output}`);
  return output;
}

/** Throws if the command fails, as it does when it misses a deadline. */
async function resultOf(command: HostProcess): Promise<string> {
  const status = await command.exited;
  if (status !== 0) throw new Error(`the command has ended with ${status}: ${command.output}`);
  return entriesOf(command);
}

t.test(
  'the command line, a client and an embedded node work without a warning',
  { skip },
  async (t) => {
    const [, commands = ''] = codeIn('README.md: LogLog', 2);
    const [program = '', launches = ''] = codeIn('README.md: In your application', 2);
    const [embedded = '', remote = ''] = launches.split('\n');
    const clone = await temporaryDirectory(t);
    await copyFile(join(repositoryRoot, 'package.json'), join(clone, 'package.json'));
    await symlink(join(repositoryRoot, 'dist'), join(clone, 'dist'));

    // `prestart` would install and build.
    const start = 'ip link set lo up && echo "shell $$" && npm start --ignore-scripts';
    const cluster = new HostProcess(t, clone, [...inNamespace, start]);
    const printed = async (process: HostProcess, pattern: RegExp) =>
      (await until(String(pattern), () => pattern.exec(process.output)))[1] ?? '';
    await printed(cluster, /Ctrl-C/);
    const enter = [
      'nsenter',
      '--user',
      '--net',
      '--target',
      await printed(cluster, /^shell (\d+)$/m),
      '--preserve-credentials',
    ];
    const shell = (script: string) =>
      new HostProcess(t, clone, [...enter, 'bash', '-eO', 'expand_aliases', '-c', script]);
    await writeFile(join(clone, 'orders.mjs'), program);
    const tea = '{"item":"tea"}\n';
    /** `unread` has the entries that others have appended since the last run. */
    const order = async (launch: string, unread = '') => {
      t.equal(await resultOf(shell(launch)), unread + tea, launch);
    };
    const append = async (text: string) => {
      const command = shell(`${commands.split('\n', 1).join('')}\nloglog append ${text}`);
      t.match(await resultOf(command), /^\d+\n$/);
    };

    const tail = shell(commands);
    await printed(tail, /^hello$/m);
    const first = 'one log\nthree nodes\nthe same bytes on each\nhello\n';
    await order(remote, first);
    const leader = await printed(cluster, /^(n\d) leads/m);
    const pid = await printed(cluster, new RegExp(`^${leader} serves .* process (\\d+)`, 'm'));
    process.kill(Number(pid), 'SIGKILL');
    await append('later');
    await order(remote, 'later\n');
    await printed(tail, /^later\n.+\n/m);
    const entries = `${first}${tea}later\n${tea}`;
    t.equal(entriesOf(tail).replace(/^\d+\n/, ''), entries);

    await append('newest');
    await order(embedded);
    await order(embedded);
    const last = (flags: string) =>
      shell(`${commands.split('\n', 1).join('')}\nloglog tail -n 1 ${flags}`);
    const ofCluster = last('');
    await ofCluster.exited;
    t.match(
      ofCluster.output,
      /^error: CONFIG_INVALID .* another cluster runs at the default address/,
    );
    const named = last(await printed(ofCluster, /add (--cluster \S+)/));
    t.equal(await resultOf(named), 'newest\n');
    const ofApplication = last(await printed(ofCluster, /add (--data [^\s;]+)/));
    await ofApplication.exited;
    t.match(ofApplication.output, /^\{"item":"tea"\}$/m, 'the advice works');
  },
);

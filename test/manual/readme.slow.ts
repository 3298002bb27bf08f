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

t.test(
  'the command line, a client and an embedded node work without a warning',
  { skip },
  async (t) => {
    const [, commands = '', program = '', embedding = ''] = codeIn('README.md: LogLog', 4);
    const [features = ''] = codeIn('README.md: Built on the log', 1);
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
    const node = async (file: string, code: string) => {
      await writeFile(join(clone, file), code);
      return shell(`node ${file}`);
    };
    const append = async (text: string) => {
      const command = shell(`${commands.split('\n', 1).join('')}\nloglog append ${text}`);
      t.equal(await command.exited, 0);
      t.match(command.output, /^\d+\n$/);
    };

    const tail = shell(commands);
    await printed(tail, /^hello$/m);
    const client = await node('hello.mjs', program);
    await printed(client, /from a program/);
    const leader = await printed(cluster, /^(n\d) leads/m);
    const pid = await printed(cluster, new RegExp(`^${leader} serves .* process (\\d+)`, 'm'));
    process.kill(Number(pid), 'SIGKILL');
    await append('later');
    const entries =
      'one log\nthree nodes\nthe same bytes on each\nhello\nhello from a program\nlater\n';
    for (const reader of [tail, client]) {
      await printed(reader, /^later\n/m);
      t.equal(reader.output.replace(/^\d+\n/, ''), entries);
    }

    const embedded = await node('embedded.mjs', program.replace(/^.* connect\(.*\n/m, embedding));
    await printed(embedded, /from a program/);
    await append('embedded');
    await printed(embedded, /^embedded\n/m);
    t.equal(embedded.output, 'hello from a program\nembedded\n');

    await embedded.kill();
    const last = (flags: string) =>
      shell(`${commands.split('\n', 1).join('')}\nloglog tail -n 1 ${flags}`);
    const ofCluster = last('');
    await ofCluster.exited;
    t.match(ofCluster.output, /^note: using the running cluster; .*\nlater\n$/);
    const ofApplication = last(await printed(ofCluster, /add (--data \S+)/));
    await ofApplication.exited;
    t.match(ofApplication.output, /^embedded$/m, 'the advice works');

    const shop = await node('shop.mjs', features);
    t.strictSame([await shop.exited, shop.output], [0, "[ { item: 'tea' } ]\n"]);
  },
);

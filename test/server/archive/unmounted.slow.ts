/** A file archive whose volume is missing at the first start, with real mounts. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { HostProcess } from '../../support/host-process.js';
import { loglogProgram } from '../../support/program.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { canMount } from '../../system/nemesis/namespace.js';

const program = `
  import { open } from ${JSON.stringify(import.meta.resolve('../../../index.js'))};
  await open({ directory: 'data' }).then(
    ({ close }) => close().then(() => console.log('opened')),
    ({ code, message }) => console.log(code, message),
  );`;

/** Prints the first problem of the archive, or its URL once the log records that of LOGLOG_ARCHIVE. */
const watcher = `
  import { open } from ${JSON.stringify(import.meta.resolve('../../../index.js'))};
  const { client, close } = await open({ directory: 'data' });
  for (;;) {
    const { problem = '', url, archivedOffset } = (await client.status()).nodes[0].archive ?? {};
    const isDone = problem.includes('mounted') || (url === process.env.LOGLOG_ARCHIVE && archivedOffset > 0);
    if (isDone) console.log(problem || url);
    if (isDone) break;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await close();`;

const skip = !(await canMount()) && 'mount namespaces are unavailable';

t.test('a new cluster does not archive to the disk below its volume', { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const run = async (script: string): Promise<string> => {
    const prelude =
      'unset _LOGLOG_DISPOSABLE; start() { "$0" --input-type=module --eval "$PROGRAM"; }';
    const command = ['unshare', '-rm', 'sh', '-ec', `${prelude}; ${script}`, process.execPath];
    const host = new HostProcess(t, directory, command, {
      PROGRAM: program,
      WATCHER: watcher,
      CLI: loglogProgram,
      TMPDIR: join(directory, 'tmp'),
      LOGLOG_ARCHIVE: pathToFileURL(join(directory, 'mnt', 'loglog')).href,
    });
    await host.exited;
    return host.output;
  };
  const unmounted = /^CONFIG_INVALID the volume .* may not be mounted.*: (mkdir .*)\n$/;
  const refusal = await run('mkdir mnt tmp; start; ls -A mnt');
  t.match(refusal, unmounted, 'and nothing is written there');
  const check =
    '"$0" "$CLI" serve --check --id n1 --cluster-name c --data data --listen 127.0.0.1:1 --peers n1=127.0.0.1:2,n2=127.0.0.1:3,n3=127.0.0.1:4';
  t.match(await run(`${check} || test -e mnt/loglog || echo intact`), /not be mounted[^]*intact/);
  t.match(await run('touch mnt/other; start'), unmounted, 'a missing mount point');
  t.match(await run('mkdir mnt/loglog; touch mnt/loglog/README; start'), unmounted, 'not empty');
  const onVolume = 'mount -t tmpfs volume mnt; mkdir mnt/loglog; start; rm -r data';
  t.match(await run(onVolume), /^opened$/m, 'an empty directory on a volume');
  const inTemporary = 'LOGLOG_ARCHIVE=file://$(mktemp -d) start; rm -r data';
  t.match(await run(inTemporary), /^opened$/m, 'a temporary directory');
  const besideData = 'mount -t tmpfs local "$PWD"; cd "$PWD"; start';
  t.match(await run(besideData), unmounted, 'the volume of the data directory');

  t.match(await run('LOGLOG_ARCHIVE= start'), /^opened$/m);
  t.match(await run('start'), unmounted, 'nor does an existing cluster');

  const overlay =
    'mkdir lower upper work; touch lower/image; mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work image mnt';
  const inContainer = await run(`${overlay} || echo unsupported; NODE_ENV=production start`);
  t.match(inContainer, /^CONFIG_INVALID .* new archive .* is not on a volume/, {
    skip: inContainer.includes('unsupported'),
  });
  t.match(await run(`${unmounted.exec(refusal)?.[1]}; start`), /^opened$/m, 'the advice works');

  const watch = 'PROGRAM=$WATCHER; start';
  t.match(await run(watch), /^file:.*loglog$/m);
  t.match(await run(`LOGLOG_ARCHIVE=$LOGLOG_ARCHIVE-2; ${watch}`), /not be mounted/, 'a move');
});

/** `LOGLOG_SECRET=$(loglog secret)` is empty if the shell does not find the command. */
import t from 'tap';
import { HostProcess } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';

const library = new URL('../../index.js', import.meta.url).href;
const open = ['--input-type=module', '--eval', `await (await import('${library}')).open()`];
const hosts = '127.0.0.1,127.0.0.2,127.0.0.3';

async function outputOf(args: readonly string[], variables: Record<string, string>) {
  const directory = await temporaryDirectory(t);
  const program = new HostProcess(t, directory, [process.execPath, ...args], variables);
  return { status: await program.exited, output: program.output };
}

t.test('an error that an empty secret explains names it', async (t) => {
  for (const [args, variables, status] of [
    [open, { LOGLOG_PEERS: hosts }, 1],
    [open, { LOGLOG_PEERS: 'n1=127.0.0.1,n2=127.0.0.2' }, 1],
    [open, { LOGLOG_CLUSTER: hosts }, 1],
    [[loglogProgram, 'serve', '--check'], { LOGLOG_PEERS: hosts }, 2],
    [[loglogProgram, 'status'], { LOGLOG_CLUSTER: hosts }, 2],
  ] as const)
    t.match(
      await outputOf(args, { ...variables, LOGLOG_SECRET: '' }),
      { status, output: /LOGLOG_SECRET is empty; set it to the output of 'loglog secret'/ },
      JSON.stringify(variables),
    );
});

t.test('other errors do not', async (t) => {
  const other = await outputOf(open, { LOGLOG_SECRET: '', LOGLOG_RETAIN_AGE: '7' });
  t.match(other.output, /CONFIG_INVALID/);
  t.notMatch(other.output, /is empty/);
  t.notMatch((await outputOf(open, { LOGLOG_PEERS: hosts })).output, /is empty/);
});

/** A command acts and reports on the target that the user has named. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { withClient } from '../../cli/shared/command-options.js';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { ConsoleSocket } from '../console/console-socket.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Printed, resultOf, Shell } from './shell.js';

const shell = new Shell();
const options = { handleSignals: false, logger: quiet };

t.test('LOGLOG_DATA yields only to the cluster of its own node', async (t) => {
  const parent = await temporaryDirectory(t);
  const at = (name: string): string => join(parent, name);
  for (const name of ['stopped', 'served'])
    await (await open({ ...options, directory: at(name) })).close();
  await cp(at('served'), at('copy'), { recursive: true });
  // It stands in for the default address, which another program on this host may be using.
  const listen = `127.0.0.1:${await freeBasePort(1)}`;
  await using _served = await open({
    ...options,
    directory: at('served'),
    listen,
    exclusive: true,
  });
  const chosenFor = (name: string, opensStopped = true): Promise<string> =>
    withClient(
      { cluster: [listen], stoppedData: at(name), variableData: at(name), opensStopped },
      async (_client, attached) => attached?.directory ?? listen,
    );
  t.equal(await chosenFor('served'), listen);
  t.equal(await chosenFor('stopped'), at('stopped'));
  t.equal(await chosenFor('copy'), at('copy'));
  await cp(at('served/lock'), at('copy/lock'));
  t.equal(await chosenFor('copy'), at('copy'), 'a snapshot of the running node');
  await t.rejects(chosenFor('stopped', false), /no application on this host/);
  const defaults = { cluster: [listen], opensStopped: true };
  const work = async (): Promise<string> => listen;
  await t.rejects(withClient({ ...defaults, variableData: at('mistyped') }, work), {
    code: 'CONFIG_INVALID',
    message: /LOGLOG_DATA is .*mistyped, .* add --cluster/,
  });
  await t.rejects(withClient({ ...defaults, stoppedData: at('stopped') }, work), {
    code: 'CONFIG_INVALID',
  });
  t.equal(await withClient({ ...defaults, stoppedData: at('served') }, work), listen);
  await using _copy = await open({ ...options, directory: at('copy') });
  const { stderr } = await resultOf(shell.start(['keys', 'get', 'a'], { LOGLOG_DATA: at('copy') }));
  t.match(stderr, `see 'loglog keys list --data ${at('copy')}'`);
});

t.test('an open console does not make a stopped application healthy', async (t) => {
  const directory = await temporaryDirectory(t);
  const data = ['--data', directory];
  await (await open({ ...options, directory })).close();
  const openConsole = async () => {
    const child = owned(t, shell.start(['console', ...data]));
    const [, url = ''] = await new Printed(child).match(/^the console is at (\S+)$/);
    const socket = await ConsoleSocket.open(t, url);
    return async (): Promise<string | undefined> =>
      (await socket.ask('overview', {})).findings[0]?.title;
  };
  const worstFinding = await openConsole();
  t.equal(await worstFinding(), 'Application stopped');
  for (const command of [['health'], ['status'], ['upgrade', '--yes']])
    t.match(await shell.run([...command, ...data]), {
      status: 3,
      stderr: /application .* is stopped/,
    });
  const cursors = await shell.run(['cursors', ...data]);
  t.equal(cursors.status, 0);
  t.notMatch(String(cursors.stdout), 'machine/', 'the console starts no machine');
  t.match(await shell.run(['keys', 'set', 'id', '1234567890123456789', '--text', ...data]), {
    status: 0,
  });

  const waiting = shell.run(['health', '--timeout', '2m', ...data]);
  await using application = await open({ ...options, directory });
  t.equal((await waiting).status, 0);
  await until('a healthy console', async () => (await worstFinding()) === undefined);
  const ofLaterConsole = await openConsole();
  await application.close();
  for (const each of [ofLaterConsole, worstFinding])
    await until('the finding', async () => (await each()) === 'Application stopped');
});

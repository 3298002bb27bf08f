/** The manual's commands for an upgrade and for the return from it, each run by the release that is installed at that step. */
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from '../records/application.js';
import { codeIn, ManualShell } from '../manual/runbooks/manual.js';
import { text, textOf } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { current, withBullmq } from './releases.js';

export async function returnsAfterUpgrade(t: Test, previous: Release): Promise<void> {
  const project = await temporaryDirectory(t);
  const directory = join(project, 'loglog-data');
  const port = await freeBasePort(1);
  const shell = await ManualShell.create(t, project, (code) => code.replace(':7600', `:${port}`));
  const openPrevious = async () => application(t, { directory }, await withBullmq(previous));
  const [backUp, upgrade = ''] = codeIn('upgrades.md: Upgrades', 2);
  const [restore, serve, adopt] = codeIn('versions.md: Return to an earlier release', 3);

  const old = await openPrevious();
  await old.loglog.streams.shard('chat/', { logs: 1 });
  await old.loglog.streams.create('chat/7', { ...text, content: 'before' });
  await old.queue().add('mail', {});
  // The command line of 0.5.0 needs a port, so the current one backs up the stopped application.
  if (previous.name === '0.5.0') await old.close();
  else await shell.install(previous.program);
  await shell.run(backUp);
  await old.close();

  await shell.install(current.program);
  const upgraded = await application(t, { directory });
  t.match(await shell.run(`${upgrade.trim()} --yes`), 'is complete');
  await upgraded.loglog.streams.append('chat/7', ' and after');
  await upgraded.close();
  await t.rejects(openPrevious(), { code: 'FORMAT_UNKNOWN' });

  await rename(directory, join(project, 'aside'));
  await shell.install(previous.program);
  t.match(await shell.run(restore), 'loglog logs adopt');
  const node = shell.start(`exec ${serve}`);
  await shell.retry(adopt);
  await node.stop();

  const returned = await openPrevious();
  await returned.loglog.streams.append('chat/7', ' again');
  t.equal(await textOf(returned.loglog.streams.read('chat/7')), 'before again');
  t.equal(await returned.queue().count(), 1);
  await returned.close();
}

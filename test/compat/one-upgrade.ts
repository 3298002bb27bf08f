/** `loglog upgrade` and `loglog restore` without flags, on the data of an earlier release. */
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { LogLog } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from '../records/application.js';
import { text, textOf } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { current, loglog, withBullmq } from './releases.js';

async function openCurrent(t: Test, directory: string) {
  const warnings: string[] = [];
  const warn = (_: object, message: string) => void warnings.push(message);
  const logger = { debug() {}, info() {}, warn, error: warn };
  return { ...(await application(t, { directory, logger })), warnings };
}

/** It needs the latest versions of the jobs, and of the streams and their shards. */
async function usesAllFeatures({ keys, streams }: LogLog): Promise<unknown> {
  await keys.set('session', 1, { keepTtl: true });
  await streams.create('chat/limited', { ...text, maxBytes: 2 ** 20 });
  return textOf(streams.read('chat/7'));
}

export async function upgradesInOneStep(t: Test, previous: Release): Promise<void> {
  const parent = await temporaryDirectory(t);
  const [directory, backup, restored] = [
    join(parent, 'data'),
    join(parent, 'backup'),
    join(parent, 'restored'),
  ];
  const run = (...args: string[]) => loglog(current, ...args, '--data', directory);
  const options = { directory, id: 'web', clusterName: 'shop' };
  const old = await application(t, options, await withBullmq(previous));
  await old.loglog.streams.shard('chat/', { logs: 1 });
  await old.loglog.streams.create('chat/7', { ...text, content: 'hello' });
  await old.queue().add('mail', {});
  await t.rejects(
    run('upgrade', '--yes'),
    /restart it with|application on this host|does not share/,
  );
  await old.close();
  await run('backup', backup);

  const app = await openCurrent(t, directory);
  await until('the warning', () => app.warnings.some((each) => each.includes("'loglog upgrade'")));
  t.match(await run('status'), /an upgrade is pending/);
  await t.rejects(run('upgrade'), /cannot be undone; add --yes/);
  await t.rejects(usesAllFeatures(app.loglog), { code: 'PROTOCOL_VERSION' });
  t.match(await run('upgrade', '--yes'), /is complete/);
  t.equal(await usesAllFeatures(app.loglog), 'hello');
  t.has(JSON.parse(await run('status', '--json')), { upgradePending: false });
  await t.rejects(
    loglog(current, 'restore', backup, '--data', directory),
    /move that directory aside/,
  );
  await app.close();

  const [logs, aside] = [join(backup, 'logs'), join(parent, 'aside')];
  await rename(logs, aside);
  await t.rejects(loglog(current, 'restore', backup, '--data', restored), /could not restore log/);
  await t.rejects(current.library.open({ directory: restored }), /restore .* is unfinished/);
  await rename(aside, logs);
  t.match(
    await loglog(current, 'restore', backup, '--data', restored),
    /as node web of cluster shop, as of 2.*\nstreams: 1, keys: 0, jobs: 1, named logs: 1\n.*sessions are back/,
  );
  const again = await openCurrent(t, restored);
  t.equal(
    await usesAllFeatures(again.loglog),
    'hello',
    'a restore leaves nothing to adopt or finalize',
  );
  t.equal(await again.queue().count(), 1);
  t.notMatch(await loglog(current, 'status', '--data', restored), /pending/);
  t.same(again.warnings, []);
  await again.close();
}

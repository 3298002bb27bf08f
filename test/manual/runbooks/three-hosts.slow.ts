/** The growth to three hosts, word for word: with host names, the documented ports and TLS. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { HostProcess } from '../../support/host-process.js';
import { until } from '../../support/host-process.js';
import { codeIn, ManualShell } from './manual.js';

/** Any failed, lost or repeated call ends the process. */
const application = `
  import assert from 'node:assert/strict';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from '${new URL('../../../index.js', import.meta.url).href}';
  const { client, keys, close } = await open();
  const id = process.env.LOGLOG_ID;
  if (id === undefined) {
    await client.logs.create('orders');
    await client.log('orders').append('tea');
    await keys.set('kept', 1).then(close);
  } else for (let round = 1; ; round += 1) {
    await client.append(id);
    await client.log('orders').append(id);
    await keys.increment(id);
    assert.equal((await keys.get(id)).value, round);
    console.log('round');
    await sleep(200);
  }`;

async function progress(instances: readonly HostProcess[]): Promise<void> {
  const rounds = ({ output }: HostProcess) => output.match(/^round$/gm)?.length ?? 0;
  const each = async (instance: HostProcess) => {
    const wanted = rounds(instance) + 5;
    let hasExited = false;
    void instance.exited.then(() => (hasExited = true));
    await until('five rounds', () => hasExited || rounds(instance) >= wanted);
    if (hasExited) throw new Error(`the application has exited: ${instance.output}`);
  };
  await Promise.all(instances.map(each));
}

t.test(
  'each host writes, also with an isolated follower',
  { skip: withoutNamedHosts() },
  async (t) => {
    const project = await temporaryDirectory(t);
    const shell = await ManualShell.create(t, project);
    await writeFile(join(project, 'app.mjs'), application);
    await shell.run(`LOGLOG_DATA=n1 '${process.execPath}' app.mjs`);
    const [certificates, variables = '', check = ''] = codeIn(
      'embedding.md: Grow to three nodes',
      3,
    );
    await shell.run(certificates);

    await withNamedHosts(project, 3, async (hosts) => {
      const instances = hosts.map(({ prefix }, index) => {
        const own = variables.replace(/(?<=ID=n|LISTEN=app|certs\/n)1/g, String(index + 1));
        shell.prefix = prefix;
        return shell.start(
          `set -a\n${own}LOGLOG_DATA=$LOGLOG_ID\nexec '${process.execPath}' app.mjs`,
        );
      });
      const command = (words: string) => check.replace('loglog members', `loglog ${words}`);
      await t.resolves(progress(instances), 'during the growth');
      const members = await shell.retry(check, /(\b(leader|voter)\b[^]*){3}/);
      await shell.retry(command('logs list --json'), /"nodes":\[("n\d",?){3}\].*"state":"ready"/);
      await t.resolves(progress(instances), 'on three voters');

      const follower = hosts[Number(/^n(\d).*\bvoter\b/m.exec(members)?.[1]) - 1];
      t.ok(follower);
      follower?.block(7601);
      await t.resolves(progress(instances), 'while a follower is isolated');
      follower?.unblock();

      await instances[0]?.kill();
      await t.resolves(progress(instances.slice(1)), 'without the first host');
      t.equal(await shell.retry(command('keys get kept')), '1\n');
      t.match(await shell.retry(command('cat --log orders'), /^tea/), /^tea/, 'the named log');
    });
  },
);

/** Mistakes with names, IDs and the firewall in the steps of docs/guide/three-hosts.md. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { HostProcess } from '../../support/host-process.js';
import { until } from '../../support/host-process.js';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { guide, GuideHost } from './guide-host.js';
import { ManualShell } from './manual.js';

const timeout = 600_000;
t.setTimeout(timeout);

/** A failed call ends the process. */
const application = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from '${new URL('../../../index.js', import.meta.url).href}';
  const { keys, node } = await open();
  for (; ; await sleep(200)) {
    await keys.increment('writes');
    console.log('wrote on ' + node.address);
  }`;

/** Resolves with the first match after the first `from` characters of the output. */
function printed(instance: HostProcess, pattern: RegExp, from = 0): Promise<string> {
  return until(String(pattern), () => {
    const [match] = pattern.exec(instance.output.slice(from)) ?? [];
    if (match === undefined) throw new Error(`it printed: ${instance.output}`);
    return match;
  });
}

const skip = withoutNamedHosts();

t.test('each mistake is named, and the application stays up', { skip, timeout }, async (t) => {
  const project = await temporaryDirectory(t);
  await writeFile(join(project, 'app.mjs'), application);
  await (await ManualShell.create(t, project)).run(guide.certificates);
  await withNamedHosts(project, 3, async (networks) => {
    const hosts = await Promise.all(networks.map((each) => GuideHost.create(t, project, each)));
    const [app1, app2, app3] = hosts as [GuideHost, GuideHost, GuideHost];
    const running = app1.startAlone();
    await printed(running, /wrote/);

    for (const [host, mistake, message] of [
      [app1, 'LOGLOG_ID=n2', /with id n1, but this one has n2/],
      [app1, 'LOGLOG_TLS_KEY=missing.pem', /missing\.pem/],
    ] as const) {
      const refused = host.startMember(mistake);
      t.equal(await refused.exited, 1);
      t.match(refused.output, message, `${mistake} on ${host.network.name}`);
    }

    for (const mistake of ['LOGLOG_ID=n1', 'LOGLOG_ID=']) {
      const waiting = app2.startMember(mistake);
      const message = /waiting for the IP address.*LOGLOG_ID[^]*cannot listen on app1/;
      await t.resolves(printed(waiting, message), `${mistake} on app2`);
      await waiting.kill();
    }

    app2.network.resolveOwnNameTo('127.0.1.1');
    const hidden = app2.startMember();
    await printed(hidden, /resolves to a loopback address/);
    const remedy = await printed(hidden, /LOGLOG_PEER_LISTEN=\S+/);
    await t.rejects(app1.shell.run(guide.preflight), /status 7: .*app2/, 'the check finds it');
    await hidden.kill();
    const n2 = app2.startMember(remedy);

    const n3 = app3.startMember('LOGLOG_HTTP=0.0.0.0:7609');
    await app1.shell.retry(guide.preflight);
    for (const { network } of [app2, app3]) network.allowOnly([22]);
    const impatient = guide.preflight.replace('--max-time 10', '--max-time 1');
    await t.rejects(app1.shell.run(impatient), /status 28/, 'the check finds a firewall');
    for (const { network } of [app2, app3]) network.allowOnly(guide.ports);

    const n1 = app1.startMember();
    await t.resolves(printed(n2, /wrote on app2.internal:7609/), 'the remedy works');
    await t.resolves(printed(n3, /default client port is unavailable[^]*wrote/), 'a port in use');
    await t.resolves(printed(running, /wrote/, running.output.length), 'no call has failed');
    await Promise.all([running, n1, n2, n3].map((instance) => instance.kill()));
  });
});

/** The Compose files and StatefulSets in deploy/, with the application of docs/guide/three-hosts.md. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { CertificateAuthority } from '../../../common/certificate-authority.js';
import type { HostProcess } from '../../support/host-process.js';
import { until, untilCommandSucceeds } from '../../support/host-process.js';
import { testSecret } from '../../support/secrets.js';
import { atQuickSize, sized } from '../../support/sizes.js';
import type { ContainerSpec } from './container-specs.js';
import { composeServices, statefulSetPods } from './container-specs.js';
import type { Container } from './containers.js';
import { ContainerSite, withoutContainers, withVariables } from './containers.js';
import { codeIn } from './manual.js';

t.setTimeout(1_200_000);

const options = { skip: withoutContainers(), timeout: 600_000 };
const atFullSize = { ...options, skip: options.skip || atQuickSize };

const secret = testSecret('containers');
const replicas = composeServices('compose-app.yaml', secret);
const [firstReplica] = replicas as [ContainerSpec];

/** The commands that the guide runs in a container. */
const [status = [], health = []] = codeIn('three-hosts.md: Docker Compose', 2).map((block) =>
  /compose exec \S+ ([\w ]+)/.exec(block)?.[1]?.split(' '),
);

/** Visits each name in turn, and prints the count that it acknowledges. */
const visitor = `
  const visit = (name) => new Promise((resolve) => {
    const options = { host: name, port: 3000, agent: false, signal: AbortSignal.timeout(5000) };
    http.get(options, (reply) => reply.on('data', (count) => process.stdout.write(name + ' ' + count)).on('close', resolve))
      .on('error', resolve);
  });
  process.argv.slice(1).forEach(async (name) => {
    for (;;) await visit(name).then(() => timers.promises.setTimeout(100));
  });`;

class Visits {
  readonly #process: HostProcess;

  constructor(site: ContainerSite, specs: readonly ContainerSpec[]) {
    const names = specs.map(({ name }) => name);
    this.#process = site.outside(process.execPath, '--eval', visitor, ...names);
  }

  /** Resolves when each container has acknowledged another visit. */
  async reach(...containers: readonly Container[]): Promise<void> {
    const from = this.#process.output.length;
    for (const { spec } of containers)
      await until(`a visit to ${spec.name}`, () =>
        this.#process.output.includes(`${spec.name} `, from),
      );
  }

  /** After a lost write, or in a second cluster, a count would be acknowledged twice. */
  async check(t: Test): Promise<void> {
    await this.#process.kill();
    const counts = this.#process.output.match(/(?<= )\d+$/gm) ?? [];
    t.ok(counts.length > 0);
    t.equal(new Set(counts).size, counts.length, 'no acknowledged visit is lost');
  }
}

/** The names resolve only after the processes have started. */
async function startTogether(
  site: ContainerSite,
  specs: readonly ContainerSpec[],
): Promise<Container[]> {
  const containers = specs.map((spec) => site.create(spec));
  for (const container of containers) await container.listening(7601);
  for (const container of containers) site.publish(container);
  await Promise.all(containers.map((container) => site.ready(container)));
  return containers;
}

/** Replaces the first containers, one at a time. Each name keeps leading to the old address for a moment. */
async function redeploy(
  t: Test,
  site: ContainerSite,
  containers: Container[],
  count = sized(1, containers.length),
): Promise<void> {
  for (const [index, old] of containers.slice(0, count).entries()) {
    t.equal(await old.stop(), 0, `${old.spec.name} stops within its grace period`);
    const next = (containers[index] = site.create(old.spec));
    await next.listening(7601);
    site.publish(next);
    await site.ready(next);
    await next.retry(...health);
  }
}

async function checkStatus(t: Test, containers: readonly Container[]): Promise<void> {
  const report = await untilCommandSucceeds('a clean status', async () => {
    const output = (await containers[0]?.retry(...status)) ?? '';
    if (!output.includes('fault tolerance: 1 of 3') || /^note:/m.test(output))
      throw new Error(output);
    return output;
  });
  for (const { spec } of containers)
    t.match(report, new RegExp(` ${spec.name}[a-z.]*:760[09] `), 'it advertises its name');
  // On a busy machine, a replica can lag for a moment.
  const isLag = (warning: string): boolean => /code=behind|"code":"behind"/.test(warning);
  t.same(
    containers.flatMap(({ warnings }) => warnings).filter((warning) => !isLag(warning)),
    [],
    'there is no warning',
  );
}

/** Returns the application as it ran before the growth, with visits and a named log. */
async function startAlone(site: ContainerSite, visits: Visits): Promise<Container> {
  const alone = { LOGLOG_PEERS: '', LOGLOG_SECRET: '', LOGLOG_HTTP: '' };
  const single = site.start(withVariables(firstReplica, alone));
  await visits.reach(single);
  await single.retry('loglog', 'logs', 'create', 'orders');
  return single;
}

t.test('Compose: an application grows behind published ports', options, (t) =>
  ContainerSite.during(t, { published: [3000, 7601, 7609] }, async (site) => {
    const visits = new Visits(site, replicas);
    const newcomers = replicas.slice(1).map((spec) => site.start(spec));
    const single = await startAlone(site, visits);
    for (const each of newcomers) await each.printed(/waiting for the other nodes/);
    t.equal(await single.stop(), 0);
    const containers = [site.start(firstReplica), ...newcomers];
    await visits.reach(...containers);
    await Promise.all(containers.map((container) => site.ready(container)));
    await checkStatus(t, containers);
    await visits.check(t);
  }),
);

t.test(
  'Compose: it grows from its first host, is redeployed, and loses a volume',
  atFullSize,
  (t) =>
    ContainerSite.during(t, {}, async (site) => {
      const visits = new Visits(site, replicas);
      await (await startAlone(site, visits)).stop();
      const first = site.start(firstReplica);
      await visits.reach(first);
      // Longer than a node waits for a peer before it warns.
      await sleep(12_000);
      const containers = [first, ...replicas.slice(1).map((spec) => site.start(spec))];
      await visits.reach(...containers);
      await checkStatus(t, containers);
      await redeploy(t, site, containers);
      await containers[0]?.kill();
      const empty = site.start(firstReplica, 'empty');
      await visits.reach(empty);
      await empty.retry(...health);
      t.match(empty.warnings, [/joining as a new incarnation/], 'a lost volume is reported');
      await visits.check(t);
    }),
);

t.test('Kubernetes: an application starts on IPv6, and is redeployed', options, (t) =>
  ContainerSite.during(t, { family: 6 }, async (site) => {
    const pods = statefulSetPods('kubernetes-app.yaml', secret);
    const containers = await startTogether(site, pods);
    await checkStatus(t, containers);
    const visits = new Visits(site, pods);
    await visits.reach(...containers);
    await redeploy(t, site, containers);
    await visits.reach(...containers);
    await visits.check(t);
  }),
);

t.test('Compose: three nodes serve an application that is their client', options, (t) =>
  ContainerSite.during(t, {}, async (site) => {
    const [variable = ''] = codeIn('three-hosts.md: When the application should be a client', 1);
    const [name = '', value = ''] = variable.trim().split('=');
    const { PATH = '' } = firstReplica.variables;
    const variables = { PATH, LOGLOG_SECRET: secret, [name]: value };
    const client = { ...firstReplica, variables, volume: undefined };
    const containers = await startTogether(site, composeServices('compose.yaml', secret));
    const application = site.start(client);
    const visits = new Visits(site, [client]);
    await visits.reach(application);
    await checkStatus(t, containers);
    t.equal((await application.exec('loglog', 'streams', 'list')).status, 0, 'it has streams');
    await redeploy(t, site, containers, sized(0, 3));
    await visits.reach(application);
    await visits.check(t);
  }),
);

for (const family of [4, 6] as const)
  t.test(`Kubernetes: three nodes with certificates run on IPv${family}`, atFullSize, (t) =>
    ContainerSite.during(t, { family }, async (site) => {
      const pods = statefulSetPods('kubernetes.yaml', '');
      const ca = await CertificateAuthority.create('loglog', 30);
      const { certificate, key } = await (
        await CertificateAuthority.open(ca)
      ).certifyNodes(
        pods.map(({ hostName }) => hostName),
        ['*.loglog.default.svc.cluster.local'],
        30,
      );
      const directory = join(site.image, 'etc/loglog');
      await mkdir(directory, { recursive: true });
      for (const [name, text] of Object.entries({ ca: ca.certificate, cert: certificate, key }))
        await writeFile(join(directory, `${name}.pem`), text);
      const containers = await startTogether(site, pods);
      await checkStatus(t, containers);
      await redeploy(t, site, containers);
    }),
  );

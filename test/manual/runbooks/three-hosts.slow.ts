/**
 * docs/guide/three-hosts.md, word for word, on hosts with names, TLS, a firewall and limited links. An application grows
 * under load. Its hosts are then isolated, frozen, redeployed and replaced.
 */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import type { LoopVolume } from '../../support/loop-volume.js';
import { mountLoopVolume, withoutLoopVolumes } from '../../support/loop-volume.js';
import type { NamedHost } from '../../support/named-hosts.js';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { sized } from '../../support/sizes.js';
import { expressStorePackages, programsDirectory } from '../../support/third-party.js';
import { installProject } from '../recipes/run-recipe.js';
import { guide, GuideHost } from './guide-host.js';
import { ManualShell } from './manual.js';
import { ShopInstance } from './shop-load.js';

const timeout = sized(900_000, 1_800_000);
t.setTimeout(timeout);

const linkMbit = 50;
const peerPort = 7601;

/** Longer than the default lease of a lock, and at full size, than that of a job and the timeout of a call. */
const impairedMs = sized(16_000, 35_000);

interface Member {
  host: GuideHost;
  volume: LoopVolume;
  instance: ShopInstance;
}

class Site {
  /** Including those that have ended. */
  readonly instances: ShopInstance[] = [];
  readonly #volumes: LoopVolume[] = [];
  readonly #t: Test;
  readonly #project: string;

  constructor(test: Test, project: string) {
    this.#t = test;
    this.#project = project;
  }

  async provision(network: NamedHost, isAlone = false): Promise<Member> {
    const host = await GuideHost.create(this.#t, this.#project, network);
    const volume = await mountLoopVolume(join(host.directory, 'loglog-data'));
    this.#volumes.push(volume);
    return { host, volume, instance: this.start(host, isAlone) };
  }

  start(host: GuideHost, isAlone = false): ShopInstance {
    const name = `${host.id}.${this.instances.length}`;
    const socket = join(this.#project, name);
    const process = isAlone
      ? host.startAlone(`SOCKET='${socket}'`)
      : host.startMember(`SOCKET='${socket}' ${guide.probeVariable}`);
    const instance = new ShopInstance(name, socket, process);
    this.instances.push(instance);
    return instance;
  }

  /** Every running instance accepts orders, and sees all that were acknowledged. */
  async check(when: string): Promise<void> {
    const running = this.instances.filter(({ isRunning }) => isRunning);
    await Promise.all(running.map((instance) => instance.progress()));
    const orders = this.instances.map(({ acknowledged }) => [...acknowledged]);
    await Promise.all(running.map((instance) => instance.sees(orders)));
    this.#t.strictSame(
      this.instances.flatMap(({ failures }) => failures),
      [],
      when,
    );
    const longest = running.map((each) => `${each.name} ${Math.round(each.longestRequestMs)} ms`);
    this.#t.comment(`longest requests: ${longest.join(', ')}`);
    for (const instance of running) instance.longestRequestMs = 0;
  }

  /** A process that waits for a frozen volume ends only when that is released. */
  async close(): Promise<void> {
    await Promise.all([
      ...this.instances.map((instance) => instance.kill()),
      ...this.#volumes.map((volume) => volume.unmount()),
    ]);
  }
}

interface Trial {
  readonly t: Test;
  readonly site: Site;
  readonly victim: Member;
  /** The healthy host on which the operator works. */
  readonly witness: GuideHost;
}

function untilProbe({ shell, network }: GuideHost, status: number): Promise<string> {
  const url = `https://${network.name}:7690/readyz`;
  const probe = `curl -s --max-time 10 --cacert certs/ca.pem -w 'HTTP %{http_code}' ${url}`;
  return shell.retry(probe, new RegExp(`HTTP ${status}$`));
}

/** `loglog status` must fail, with the victim and `fault` in one line. */
function untilReported({ victim, witness }: Trial, fault: string): Promise<string> {
  return witness.shell.retry(
    `! ${guide.status}`,
    new RegExp(`\\b${victim.host.id}\\b.*(${fault})`),
  );
}

async function endure(trial: Trial, fault: string): Promise<void> {
  const { site, victim, witness } = trial;
  await sleep(impairedMs);
  await site.check('during the fault');
  await untilReported(trial, fault);
  await Promise.all([untilProbe(victim.host, 503), untilProbe(witness, 200)]);
}

const faults = {
  async isolated(trial: Trial) {
    trial.victim.host.network.block(peerPort);
    await endure(trial, 'isolated');
    trial.victim.host.network.unblock();
  },
  async frozen(trial: Trial) {
    await trial.victim.volume.freeze();
    await endure(trial, 'disk');
    await trial.victim.volume.thaw();
  },
  async redeployed(trial: Trial) {
    const { site, victim } = trial;
    trial.t.equal(await victim.instance.stop(), 0, 'the shutdown is graceful');
    await untilReported(trial, 'unreachable');
    victim.instance = site.start(victim.host);
  },
  async replaced(trial: Trial) {
    const { site, victim, witness } = trial;
    const network = victim.host.network.replace();
    await victim.instance.kill();
    await untilReported(trial, 'unreachable');
    Object.assign(victim, await site.provision(network));
    await victim.instance.progress();
    await victim.host.shell.retry(guide.health);
    // The other hosts must now write through the new IP address.
    await witness.shell.retry(`loglog transfer ${victim.host.id}`);
  },
};

type Step = readonly [fault: keyof typeof faults, host: number, role: 'leader' | 'follower'];

const quickSteps: readonly Step[] = [
  ['isolated', 0, 'leader'],
  ['frozen', 1, 'follower'],
  ['redeployed', 2, 'leader'],
  ['replaced', 0, 'follower'],
];

const fullSteps = [0, 1, 2].flatMap((host) =>
  quickSteps.map(([fault], i): Step => [fault, host, (host + i) % 2 === 0 ? 'leader' : 'follower']),
);

async function grow(t: Test, site: Site, networks: readonly NamedHost[]): Promise<Member[]> {
  const members = await Promise.all(networks.map((each, i) => site.provision(each, i === 0)));
  const [first] = members as [Member];
  const { host, instance: old } = first;
  await old.progress();
  await host.shell.retry(guide.preflight, /"n2".*"phase":"founding".*"n3".*"phase":"founding"/s);
  first.instance = site.start(host);
  await first.instance.progress();
  await host.shell.retry(guide.status);
  t.match(await host.shell.run('loglog members'), /(:7609 +(leader|voter)\b[^]*){3}/);
  t.match(
    await host.shell.run('loglog logs list --json'),
    /"nodes":\[("n\d",?){3}\].*"state":"ready"/,
    'a clean status means that the named log is replicated',
  );
  await site.check('the application has grown');
  t.equal(await old.stop(), 0);
  return members;
}

const skip = withoutNamedHosts() || withoutLoopVolumes();

t.test(
  'an application grows, and survives the faults of its hosts',
  { skip, timeout },
  async (t) => {
    const project = await installProject(t, ...expressStorePackages);
    await copyFile(join(programsDirectory, 'three-hosts-shop.mjs'), join(project, 'app.mjs'));
    await (await ManualShell.create(t, project)).run(guide.certificates);
    const site = new Site(t, project);
    const operate = async (networks: NamedHost[]): Promise<void> => {
      try {
        const members = await grow(t, site, networks);
        for (const [fault, index, role] of sized(quickSteps, fullSteps)) {
          const victim = members[index] as Member;
          const { host: witness } = members[(index + 1) % members.length] as Member;
          t.comment(`${victim.host.id}, a ${role}, is ${fault}`);
          await witness.shell.retry(
            `loglog transfer ${(role === 'leader' ? victim.host : witness).id}`,
          );
          await faults[fault]({ t, site, victim, witness });
          await site.check(`after ${victim.host.id} was ${fault}`);
          await victim.host.shell.retry(guide.health);
        }
      } catch (error) {
        for (const { name, process } of site.instances) t.comment(`${name}: ${process.output}`);
        throw error;
      } finally {
        await site.close();
      }
    };
    await withNamedHosts(project, 3, operate, linkMbit);
  },
);

/** Makes mistakes on one host of a running site, and checks the outcome of each. */
import type { Test } from 'tap';
import { guide } from '../../manual/runbooks/guide-host.js';
import type { SecretHost } from '../../manual/runbooks/secret-site.js';
import { killAll } from '../../manual/runbooks/secret-site.js';
import { until } from '../../support/host-process.js';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { Mistake, Variables } from './mistakes.js';
import { directories, drawMistake, variables } from './mistakes.js';
import { HostSite, setVariables } from './site.js';

const timeout = 1_700_000;

/** Each of these tells the operator what is wrong with the host. */
const commonExplanation = new RegExp(
  [
    'was restored or recovered',
    'is an old copy',
    'two clusters are named',
    'another process runs as',
    'belongs to node',
    'belongs to cluster',
    'has an unregistered replica',
    'lead to several clusters',
    'no process with the option peers',
    'a node with a secret needs peers',
    'LOGLOG_PEERS: ',
    'but not this node',
    'exactly one address in the list of peers',
    'listens at (its|the) address',
    'the secrets differ',
    'the order of its hosts',
    'app1\\d.internal',
  ].join('|'),
);

/** This is printed whenever `open` is slow, so it explains only the mistake that it names. */
const explanationOf = ({ directory }: Mistake): RegExp =>
  directory === 'recovered for the default log'
    ? new RegExp(`${commonExplanation.source}|repeat that with --log _machines`)
    : commonExplanation;

/** Starts the application, and resolves with whether it serves. */
async function attempt(host: SecretHost, given: Variables, explanation: RegExp): Promise<boolean> {
  await setVariables(host, given);
  const instance = host.start();
  await until('service or an explanation', () => {
    if (/ stored /.test(instance.output) || explanation.test(instance.output)) return true;
    throw new Error(`it printed: ${instance.output}`);
  });
  return / stored /.test(instance.output);
}

async function make(t: Test, site: HostSite, mistake: Mistake, exempt: Set<string>): Promise<void> {
  const host = site.production[mistake.number - 1] as SecretHost;
  const others = [...site.production, ...site.staging].filter((each) => each !== host);
  const victim = { number: mistake.number, shelf: site.shelf };
  const explanation = explanationOf(mistake);
  const observe = async (given: Variables): Promise<boolean> => {
    const serves = await attempt(host, given, explanation);
    const lines = host.instance.output.split('\n');
    t.comment(serves ? 'it serves' : lines.find((line) => explanation.test(line)));
    await t.resolves(Promise.all(others.map((each) => each.progress())), 'the others serve');
    return serves;
  };
  await host.instance[mistake.stop]();
  await host.shell.run(directories[mistake.directory](victim));
  let serves = await observe(variables[mistake.variables](site.variables, victim));
  if (mistake.variables !== 'right') {
    await host.instance.kill();
    // Without any variable, the host cannot know of the others.
    const isAlone = mistake.variables === 'missing' && serves;
    if (isAlone) for (const order of host.instance.output.split(/\s/)) exempt.add(order);
    serves = await observe(site.variables);
    if (isAlone) t.equal(serves, false, 'a host that has served alone refuses its variables');
    if (mistake.directory === 'intact') await host.progress();
    if (mistake.directory === 'empty' && !isAlone) await host.progress();
  }
  const hasServed = / stored /.test(host.instance.output);
  if (hasServed) await host.shell.retry(guide.health);
  // Further copies of a log would make the commands of later mistakes ambiguous.
  if (!hasServed || /^re(stor|cover)ed/.test(mistake.directory)) {
    await host.instance.kill();
    await host.shell.run('rm -rf loglog-data');
    host.start();
    await host.progress();
    await host.shell.retry(guide.health);
  }
}

type NamedMistake = readonly [name: string, mistake: Mistake];

/** Each mistake takes about 35 s, so two files share them. */
export function drawnMistakes(half: 'first' | 'second'): NamedMistake[] {
  const all = seeds(1, 50).map((seed) => [`seed ${seed}`, drawMistake(seed)] as const);
  const middle = Math.ceil(all.length / 2);
  return half === 'first' ? all.slice(0, middle) : all.slice(middle);
}

export function testMistakes(t: Test, mistakes: readonly NamedMistake[]): void {
  t.setTimeout(timeout);
  void t.test(
    'a mistake on one host leaves the others alone',
    { skip: withoutNamedHosts(), timeout },
    async (t) => {
      const root = await temporaryDirectory(t);
      await withNamedHosts(root, 6, async (networks) => {
        const site = await HostSite.start(t, root, networks);
        const exempt = new Set<string>();
        for (const [name, mistake] of mistakes) {
          const { number, directory, variables: edit } = mistake;
          const title = `${name}: on app${number}, the directory is ${directory}, and the variables are ${edit}`;
          // The processes belong to the outer test, and outlive this one.
          await t.test(title, { timeout }, (t) => make(t, site, mistake, exempt));
          if (!t.passing()) break;
        }
        // After a failure, the wrong host is still wrong, and its listings would only mislead.
        const clusters = t.passing() ? [site.production, site.staging] : [];
        await Promise.all(clusters.map((hosts) => site.checkOrders(t, hosts, exempt)));
        await Promise.all([site.production, site.staging].map(killAll));
      });
    },
  );
}

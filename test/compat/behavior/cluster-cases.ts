/** Host names, TLS and impaired nodes. */
import assert from 'node:assert/strict';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import type { BehaviorCase, Stage } from './stage.js';

/** Longer than the default lease of a lock, plus the time that a node takes to notice its isolation. */
const impairedMs = 20_000;

function withCertificateFor(host: string): BehaviorCase['run'] {
  return async (stage) => {
    for (const line of ['ca loglog', `node n1 ${host}`])
      await stage.command(`certs ${line}`).exited;
    return withNamedHosts(stage.directory, 1, async ([own]) => {
      const program = `
        const tls = { cert: 'certs/n1.pem', key: 'certs/n1-key.pem', ca: 'certs/ca.pem' };
        const { node, close } = await open({ listen: 'app1.internal:7600', tls });
        await connect(node.address, { tls, timeoutMs: 15_000 })
          .then((client) => client.append('entry').finally(() => client.close()))
          .then(() => result('appended'), failed);
        await close();`;
      return [await stage.start(program, own).outcome()];
    });
  };
}

/** Three nodes, and on a fourth host three clients that each hold a lock and use keys. */
function withImpairedFollower(fault: 'isolated' | 'killed'): BehaviorCase['run'] {
  return (stage: Stage) =>
    withNamedHosts(stage.directory, 4, async (hosts) => {
      const servers = hosts.slice(0, 3);
      const peers = servers.map(({ name }, index) => `n${index}=${name}:7601`).join();
      const common = `--cluster-name test --peers ${peers} --insecure --streams 127.0.0.1:4437`;
      const nodes = servers.map((host, index) =>
        stage.command(
          `serve --id n${index} --data n${index} --listen ${host.name}:7600 ${common}`,
          host,
        ),
      );
      const program = `
        const cluster = ${JSON.stringify(servers.map(({ name }) => `${name}:7600`))};
        const { client, keys, locks, close } = await open({ cluster });
        const name = String(process.pid);
        await locks.request(name, async ({ signal }) => {
          console.log('leader ' + (await client.status()).leader + ' is ready');
          await cued('impaired');
          const endMs = performance.now() + ${impairedMs};
          while (performance.now() < endMs) await keys.increment(name).then(() => sleep(100));
          result(signal.aborted ? 'lock lost' : 'lock kept');
        }).catch(failed);
        await close();`;
      await Promise.all(nodes.map((node) => node.printed('serving')));
      const clients = await Promise.all(
        servers.map(() => stage.start(program, hosts[3]).printed('is ready')),
      );
      const follower = (Number(/leader n(\d)/.exec(clients[0]?.output ?? '')?.[1]) + 1) % 3;
      assert.ok(follower >= 0, 'the cluster has a leader');
      if (fault === 'killed') await nodes[follower]?.kill();
      else hosts[follower]?.block(7601);
      stage.cue('impaired');
      return Promise.all(clients.map((client) => client.outcome(impairedMs + 60_000)));
    });
}

/** The entry needs 8 s on the link. */
const withSlowLink: BehaviorCase['run'] = (stage) =>
  withNamedHosts(
    stage.directory,
    2,
    async ([server, client]) => {
      const line =
        'serve --id n1 --data n1 --cluster-name test --listen app1.internal:7600 --insecure';
      await stage.command(line, server).printed('serving');
      const program = (call: string) => `
      const client = await connect('app1.internal:7600');
      try { ${call} } catch (error) { failed(error); }
      await client.close();`;
      await stage.start(program('await client.append(Buffer.alloc(10e6));'), server).outcome();
      const read = `for await (const { data } of client.read({ signal: AbortSignal.timeout(25_000) })) result(data.length + ' bytes');`;
      return [await stage.start(program(read), client).outcome(60_000)];
    },
    10,
  );

const skip = withoutNamedHosts();
const unharmed = Array<string>(3).fill('lock kept, exit 0');

export const clusterCases: readonly BehaviorCase[] = [
  {
    name: 'a follower is isolated from its peers',
    expected: unharmed,
    wrongUntil: '0.10.0',
    skip,
    run: withImpairedFollower('isolated'),
  },
  {
    name: 'a large entry is read over a slow link',
    expected: ['10000000 bytes, exit 0'],
    wrongUntil: '0.10.0',
    skip,
    run: withSlowLink,
  },
  { name: 'a follower is killed', expected: unharmed, skip, run: withImpairedFollower('killed') },
  {
    name: 'listen and the certificate have a host name',
    expected: ['appended, exit 0'],
    wrongUntil: '0.10.0',
    skip,
    run: withCertificateFor('app1.internal'),
  },
  {
    name: 'listen has a host name, and the certificate has its IP address',
    expected: ['appended, exit 0'],
    skip,
    run: withCertificateFor('10.77.0.1'),
  },
];

/** A third built-in machine, a set of names, needs only its state and its calls. Everything between them is in host/. */
import t from 'tap';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { timeoutMsMax } from '../../common/call-scope.js';
import type { Host } from '../../host/host.js';
import type { Target } from '../../host/router.js';
import { Router } from '../../host/router.js';
import { Machine } from '../../machine/machine.js';
import type { RelayRight } from '../../proto/relay.js';
import { SimulatedDirectory } from '../embed/directory/simulated-directory.js';
import { firstSeed } from '../support/seeds.js';

const policy = { service: 'names', unservedMessage: 'no node serves names' };

function serveNames(host: Host): void {
  const supervisor = host.supervise({
    async open(signal) {
      const machine = await Machine[internal]<unknown>(
        host.log,
        { name: 'names', apply: ({ command, store }) => store.set(command.toString(), true) },
        { opening: { signal, timeoutMs: timeoutMsMax }, builtIn: {} },
      );
      return { machine, close: () => machine.close() };
    },
    onFailure: (error) => t.fail(error.message),
  });
  host.serve(policy.service, async ({ right, payload }) => {
    const { machine } = await supervisor.open();
    await (right === 'append' ? machine.submit(payload, { timeoutMs: 4000 }) : machine.barrier());
    return Buffer.from([...machine.store.entries()].map(([name]) => name).join());
  });
}

function namesOf(client: Client) {
  const router = new Router(client, policy, new AbortController().signal);
  // Adding a name twice is harmless, so an unknown outcome needs no settling.
  const call = async (right: RelayRight, text: string): Promise<string> => {
    const attempt = (node: Target) =>
      router.send({ node, timeoutMs: 15_000 }, right, Buffer.from(text));
    return String(await router.run({ timeoutMs: 30_000, isWrite: right === 'append', attempt }));
  };
  return { add: (name: string) => call('append', name), list: () => call('read', '') };
}

t.test('a third machine has forwarding, takeover and reads on a full disk', async (t) => {
  const world = await SimulatedDirectory.start(firstSeed, 1);
  world.onHost = serveNames;
  const { cluster } = world;
  const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
  const owner = await run(world.open());
  const [second, third] = await run(Promise.all([world.open(), world.open()]));
  const [attached, remote] = [namesOf(second.client), namesOf(cluster.client('remote'))];

  t.equal(await run(namesOf(owner.client).add('a')), 'a');
  t.equal(await run(attached.add('b')), 'a,b', 'through the socket of the directory');
  t.equal(await run(remote.add('c')), 'a,b,c', 'through the Relay RPC');

  const inFlight = Promise.all([attached.add('d'), remote.add('e')]);
  owner.process.kill();
  await run(inFlight);
  t.ok(second.process.isOwner || third.process.isOwner);
  t.equal(await run(attached.list()), 'a,b,c,d,e', 'calls outlast a takeover');

  const { disk } = cluster.node('n1');
  const { roomBytes } = disk;
  disk.roomBytes = 0;
  await cluster.clock.pass(5000);
  await t.rejects(run(attached.add('f')), { code: 'UNAVAILABLE', message: /disk space/ });
  t.equal(await run(remote.list()), 'a,b,c,d,e', 'reads need no space');
  disk.roomBytes = roomBytes;
  t.equal(await run(attached.add('f')), 'a,b,c,d,e,f');

  await run(Promise.all([second.close(), third.close()]));
  t.same(world.errors, []);
});

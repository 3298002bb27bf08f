/**
 * Strangers send what is almost right to both ports of a node, while a client works with the cluster. Nothing may
 * crash, grow without end, or disturb the client.
 *
 * To send ten million inputs: LOGLOG_SEEDS=10000000 npm run test:slow -- dist/test/system/fuzz/hostile-input.slow.js
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../../index.js';
import { hashOf } from '../../server/access/access-fixture.js';
import { rawSocket } from '../../server/api/raw-http2.js';
import { until } from '../../support/embedded-cluster.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { firstSeed, runs } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { Dice } from '../../simulation/cluster/dice.js';
import { clientPackets } from './client-inputs.js';
import { peerPackets } from './peer-inputs.js';

const inputCount = runs(2_000, 100_000);
const connectionsAtOnce = 48;

const inputsPerConnection = 40;

/** The budgets of a node for clients, staged bodies and recent entries, and what Node.js needs besides. */
const residentBytesMax = 600 * 2 ** 20;

/** Sends the bytes, and waits until the node closes the connection or has had some time to read them. */
async function send(address: string, packets: readonly Buffer[], waitMs = 50): Promise<void> {
  const socket = rawSocket(address);
  const closed = new Promise<void>((resolve) => void socket.once('close', () => resolve()));
  socket.resume();
  socket.end(Buffer.concat(packets));
  await Promise.race([closed, sleep(waitMs)]);
  socket.destroy();
}

/** So many inputs, from several connections at a time; `next` sends some and returns how many. */
async function flood(inputCount: number, next: () => Promise<number>): Promise<void> {
  let sent = 0;
  const work = async () => {
    while (sent < inputCount) {
      const count = await next();
      sent += count;
    }
  };
  await Promise.all(Array.from({ length: connectionsAtOnce }, work));
}

t.test(`both ports of a node get ${inputCount} hostile inputs each`, async (t) => {
  const access = join(await temporaryDirectory(t), 'access.json');
  const clients = {
    // What strangers append is not what this test is about; that they can do no more is.
    stranger: { rights: ['read', 'append'], tokens: [hashOf('stranger')] },
    friend: { rights: ['read', 'append', 'observe'], tokens: [hashOf('friend')] },
  };
  await writeFile(access, JSON.stringify({ clients }));
  const cluster = await ProcessCluster.start(t, 3, ['--access', access, '--log-level', 'silent']);
  const client = await connect(cluster.addresses, { token: 'friend' });
  t.teardown(() => client.close({ timeoutMs: 1000 }));
  const { clusterId } = await client.status();
  const leader = await cluster.leader(client);
  const target = cluster.nodes.find(({ id }) => id === leader);
  if (target === undefined) throw new Error('one of the nodes leads');
  const dice = new Dice(firstSeed);

  // The flood can depose a leader on a slow machine before it has accepted any input.
  await until('an input in the log', async () => {
    await send(target.address, clientPackets(dice, inputsPerConnection, 'stranger'), 500);
    return (await client.end()).dataEnd > 0;
  });

  let isDone = false;
  const appended: number[] = [];
  const working = (async () => {
    for (let count = 0; !isDone; count += 1) {
      appended.push((await client.append(`friend ${count}`)).offset);
    }
  })();
  await flood(inputCount, async () => {
    await send(target.address, clientPackets(dice, inputsPerConnection, 'stranger'));
    return inputsPerConnection;
  });
  await flood(inputCount, async () => {
    await send(target.peerAddress, peerPackets(dice, clusterId));
    return 1;
  });
  isDone = true;
  await working;

  const { nodes } = await client.status();
  t.equal(nodes.length, 3, 'nobody has left or joined');
  t.ok(nodes.every(({ reachable }) => reachable));
  for (const id of cluster.ids) {
    const peak = await cluster.residentBytesPeak(id);
    t.ok(peak < residentBytesMax, `${id} needed ${Math.round(peak / 2 ** 20)} MiB at most`);
  }
  const { end } = await client.end();
  const found: number[] = [];
  let others = 0;
  for await (const { offset, data } of client.read({ to: end })) {
    if (data.toString() === `friend ${found.length}`) found.push(offset);
    else others += 1;
  }
  t.ok(others > 0, 'some inputs got as far as the log');
  t.same(found, appended, 'every entry of the client is there once, in order');
});

/** One node of three is recovered by mistake, or because the others are gone. The advice of each message is followed. */
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { systemClock, systemRandom } from '../../../common/system.js';
import { startNode } from '../../../embed/start-node.js';
import { LogLogError } from '../../../proto/errors.js';
import { systemDisk } from '../../../server/index.js';
import { recoverNode } from '../../support/one-log.js';
import { WebSocketPeers } from '../../../server/peers/peer-transport.js';
import { collect, textsOf } from '../../client/helpers.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

const timeout = 120_000;
t.setTimeout(5 * timeout);
t.jobs = 2;

const refusal = { code: 'WRONG_CLUSTER', message: /was restored or recovered, but n[23] at/ };

/** n1 is stopped and recovered. */
async function recovered(t: Test) {
  const cluster = await EmbeddedCluster.start(t, 3, { logger: quiet });
  const client = await cluster.client();
  await client.append('before');
  await cluster.settled();
  await cluster.stopNode('n1');
  const { directory, peers = {} } = cluster.optionsOf('n1');
  const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
  await recoverNode(environment, directory, 'n1', 'test');
  const stopOthers = () => Promise.all(['n2', 'n3'].map((id) => cluster.stopNode(id)));
  const texts = async () => textsOf(await collect(client.read()));
  return { cluster, client, directory, peers, stopOthers, texts };
}

/** Accepts connections and never replies. */
async function silence(t: Test, address = ''): Promise<void> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
}

t.test('it is refused beside its cluster, and rejoins empty', { timeout }, async (t) => {
  const { cluster, client, directory, peers, texts } = await recovered(t);
  await client.append('after');
  const alone = { peers: { n1: peers['n1'] ?? '' } };
  await t.rejects(cluster.startNode('n1', alone), refusal, 'the others dial it');
  await rm(join(directory, 'claimed'));
  await t.rejects(cluster.startNode('n1'), refusal, 'it asks the others');
  await rm(directory, { recursive: true });
  await cluster.startNode('n1');
  await cluster.settled();
  t.same(await texts(), ['before', 'after']);
});

t.test('it stays refused until the others are given up', { timeout }, async (t) => {
  const { cluster, client, directory, stopOthers, texts } = await recovered(t);
  await t.rejects(cluster.startNode('n1'), refusal);
  await stopOthers();
  await t.rejects(cluster.startNode('n1'), refusal);
  await rm(join(directory, 'claimed'));
  await rm(cluster.optionsOf('n2').directory, { recursive: true });
  await Promise.all([cluster.startNode('n2'), cluster.startNode('n1')]);
  await client.append('after');
  t.same(await texts(), ['before', 'after'], 'an empty and a stopped peer do not block it');
});

t.test('while a peer is silent, only its own lineage confirms it', { timeout }, async (t) => {
  const { cluster, client, peers, stopOthers, texts } = await recovered(t);
  await stopOthers();
  await silence(t, peers['n3']);
  let lineage = '';
  const warn = (fields: object): void => {
    lineage = /LOGLOG_CONFIRM_LINEAGE=(\d+)/.exec(JSON.stringify(fields))?.[1] ?? lineage;
  };
  const stopping = new AbortController();
  const options = { ...cluster.optionsOf('n1'), confirmLineage: 1, logger: { ...quiet, warn } };
  const waiting = startNode(options, { signal: stopping.signal }).then((node) => node.stop());
  await until('the advice', () => lineage !== '', 30_000);
  stopping.abort(new LogLogError('CLOSED', 'closed'));
  await t.rejects(waiting, { code: 'CLOSED' });
  await cluster.startNode('n1', { confirmLineage: Number(lineage) });
  await client.append('after');
  t.same(await texts(), ['before', 'after']);
});

t.test('it stops if the old cluster returns, but not for one node', { timeout }, async (t) => {
  const { cluster, stopOthers } = await recovered(t);
  await stopOthers();
  let rejections = 0;
  const count = (_: object, message: string): void => {
    if (message === 'rejected a node') rejections += 1;
  };
  const node = await cluster.startNode('n1', { logger: { ...quiet, warn: count, debug: count } });
  let hasFailed = false;
  void node.failed.then(() => (hasFailed = true));
  await cluster.startNode('n2');
  await until('several calls of n2', () => rejections >= 7 || hasFailed);
  t.notOk(hasFailed);
  await cluster.startNode('n3');
  t.match(await node.failed, refusal);
});

t.test('a first start waits for callers, and a takeover does not', { timeout }, async (t) => {
  const { cluster, stopOthers } = await recovered(t);
  await stopOthers();
  const awaitCallers = Reflect.get(WebSocketPeers.prototype, 'awaitCallers');
  const waiting: string[] = [];
  const { peers = {}, ...options } = cluster.optionsOf('n1');
  let start = '';
  // The other tests of this file run concurrently.
  t.capture(WebSocketPeers.prototype, 'awaitCallers', function (this: WebSocketPeers) {
    if (this.address === peers['n1']) waiting.push(start);
    return awaitCallers.call(this);
  });
  for (start of ['first', 'takeover']) {
    const node = await startNode({ ...options, peers }, { isTakeover: start === 'takeover' });
    await node.stop();
  }
  t.same(waiting, ['first']);
});

/** What nodes tell each other about their cluster, over real sockets. */
import { request } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import t from 'tap';
import { systemClock } from '../../../common/system.js';
import type { ClusterAnswer } from '../../../server/identity/bootstrap.js';
import { askPeers, decodeAnswer, encodeAnswer } from '../../../server/identity/discovery.js';
import type { WebSocketPeersOptions } from '../../../server/peers/peer-transport.js';
import { WebSocketPeers } from '../../../server/peers/peer-transport.js';
import { cluster, loopback, options, startPair } from '../peers/peer-fixture.js';

interface Teardown {
  teardown(run: () => void | Promise<void>): void;
}

const member: ClusterAnswer = { ...cluster, nodeId: 'b' };
const { clusterName, members, segmentBytesMax, founders } = cluster;
const founding: ClusterAnswer = {
  nodeId: 'b',
  clusterName,
  members,
  segmentBytesMax,
  phase: 'founding',
  diskId: founders.b,
  founders: null,
};

/** A node that listens and has not started. */
async function listening(
  t: Teardown,
  changes: Partial<WebSocketPeersOptions> = {},
): Promise<WebSocketPeers> {
  const transport = await WebSocketPeers.listen(options('b', changes));
  t.teardown(() => transport.close());
  return transport;
}

/** The address of a server that answers everybody with these bytes, or never. */
async function answering(t: Teardown, bytes: string | undefined): Promise<string> {
  const server = createTcpServer((socket) => {
    socket.on('error', () => {}).resume();
    t.teardown(() => void socket.destroy());
    if (bytes !== undefined) socket.end(bytes);
  });
  await new Promise<void>((resolve) => server.listen(loopback, resolve));
  t.teardown(() => void server.close());
  return `127.0.0.1:${(server.address() as { port: number }).port}`;
}

async function ask(...addresses: string[]): Promise<unknown[]> {
  const peers = new Map(addresses.map((address, i) => [`n${i}`, address]));
  return [...(await askPeers(peers, systemClock)).values()];
}

const okHead = 'HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n';

t.test('a node tells its cluster before and after it has started', async (t) => {
  const known: ClusterAnswer[] = [];
  const early = await listening(t, { cluster: () => known.at(-1) });
  t.same(await ask(early.address), ['it does not know its cluster yet']);
  for (const answer of [founding, { ...founding, founders }, member]) {
    known.push(answer);
    t.same(await ask(early.address), [answer]);
  }
  const { a, b } = await startPair(t);
  const answers = [{ ...member, nodeId: 'a' }, member];
  t.same(await ask(a.transport.address, b.transport.address), answers);
  t.strictSame(a.node.linkChanges, ['b up'], 'and its links stay up');
});

t.test('for a peer that cannot help there is a reason, and the others are heard', async (t) => {
  const useless = await Promise.all([
    answering(t, undefined),
    answering(t, ''),
    answering(t, 'HTTP/1.1 404 Not Found\r\nConnection: close\r\n\r\nno'),
    answering(t, `${okHead}nonsense`),
    answering(t, `${okHead}{"nodeId":"b","clusterName":"orders"}`),
    answering(t, `${okHead}${' '.repeat(5000)}${encodeAnswer(member)}`),
    answering(t, 'HTTP/1.1 200 OK\r\nContent-Length: 5000\r\n\r\n{'),
  ]);
  const helpful = await listening(t);
  const answers = await ask(...useless, '127.0.0.1:1', helpful.address);
  t.same(answers.pop(), member);
  t.match(answers, [
    /no reply within 1000 ms/,
    /hang up/,
    /status 404/,
    /not JSON/,
    /members is not a list of names/,
    /longer than 4096 bytes/,
    /aborted|closed/,
    /ECONNREFUSED/,
  ]);
});

t.test('plain HTTP answers no other question', async (t) => {
  const { address } = await listening(t);
  for (const [method, path] of [
    ['GET', '/'],
    ['POST', '/cluster'],
    ['GET', '/cluster/more'],
  ]) {
    const status = await new Promise((resolve, reject) => {
      const sent = request(`http://${address}${path}`, { method, agent: false }, (response) => {
        response.resume().once('end', () => resolve(response.statusCode));
      });
      sent.on('error', reject).end();
    });
    t.equal(status, 426, `${method} ${path}`);
  }
});

t.test('an invalid answer is rejected with the reason', async (t) => {
  for (const answer of [member, founding]) t.same(decodeAnswer(encodeAnswer(answer)), answer);
  const eight = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const invalid: [unknown, RegExp][] = [
    [null, /not an object/],
    [{ ...member, nodeId: 1 }, /nodeId/],
    [{ ...member, clusterName: 7 }, /clusterName/],
    [{ ...member, clusterName: 'No Name' }, /clusterName/],
    [{ ...member, members: 'abc' }, /members/],
    [{ ...member, members: ['a', 2, 'c'] }, /members/],
    [{ ...member, members: [] }, /1 to 7 names, got 0/],
    [{ ...member, members: eight }, /1 to 7 names, got 8/],
    [{ ...member, members: ['b', 'a', 'c'] }, /sorted/],
    [{ ...member, members: ['a', 'a', 'c'] }, /distinct/],
    [{ ...member, segmentBytesMax: 1.5 }, /segmentBytesMax/],
    [{ ...member, segmentBytesMax: 0 }, /segmentBytesMax/],
    [{ ...member, phase: 'empty' }, /phase/],
    [{ ...member, clusterId: 'orders' }, /clusterId/],
    [{ ...member, lineage: -1 }, /lineage/],
    [{ ...member, founders: { a: 'disk' } }, /founders/],
    [{ ...founding, diskId: null }, /diskId/],
  ];
  for (const [value, reason] of invalid) {
    const decode = () => decodeAnswer(JSON.stringify(value));
    t.throws(decode, { code: 'INVALID_ARGUMENT', message: reason });
  }
});

/** The states of one connection, in virtual time, with a resolver and sockets that the test controls. */
import t from 'tap';
import type { Dialler, Session, SessionOwner } from '../../client/connection/network.js';
import { NodeConnection } from '../../client/connection/node-connection.js';
import { guaranteedMs } from '../../client/timing.js';
import { deferred, Scope, untilAborted, withinLimits } from '../../common/call-scope.js';
import type { LogLogError } from '../../proto/errors.js';
import { unreachable } from '../../proto/grpc.js';
import type { NodeApi } from '../../proto/methods.js';
import { statusDigest } from '../../proto/status-digest.js';
import { FakeCluster } from './fake-cluster.js';

const never = new AbortController().signal;

class FakeSession implements Session {
  isOpen = true;
  owner: SessionOwner | undefined;
  statusDigest: number | undefined;
  unconfirmedBytes = 0;
  bytes = 0;
  requests = 0;
  /** Replies wait for this. */
  delivery: Promise<void> = Promise.resolve();
  readonly service: NodeApi;
  readonly lifetime: Scope;

  constructor(fake: FakeCluster, id: string) {
    this.lifetime = new Scope(fake.clock, 'the session', {});
    const status: NodeApi['status'] = async (request, signal) => {
      this.requests += 1;
      await untilAborted(untilAborted(this.delivery, this.lifetime.signal), signal);
      return fake.transport.open(`${id}:7600`).service.status(request, signal);
    };
    this.service = { status } as NodeApi;
  }

  silence(): () => void {
    const resumed = deferred<void>();
    this.delivery = resumed.promise;
    return () => resumed.resolve();
  }

  transferredBytes = () => this.bytes;
  ping = () => this.delivery.then(() => true);

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.owner?.onEnd();
  }

  destroy(reason: LogLogError): void {
    this.lifetime.abort(reason);
  }
}

/** A connection to n1. Its endpoints are the ids of nodes, `refusing`, `untrusted` or `dropping`. */
function connecting() {
  const fake = new FakeCluster(3);
  const { clock } = fake;
  const sleep = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));
  const network = { endpoints: ['n1'], lookupMs: 0, dialMs: 0, lookups: 0 };
  const [sessions, dials] = [[] as FakeSession[], [] as AbortSignal[]];
  const dialler: Dialler = {
    async resolve() {
      network.lookups += 1;
      await sleep(network.lookupMs);
      if (network.endpoints.length === 0) throw unreachable('no such name');
      return network.endpoints;
    },
    async dial(endpoint, signal, onStage) {
      dials.push(signal);
      if (endpoint === 'refusing') throw unreachable('refused');
      if (endpoint === 'untrusted') {
        onStage('securing');
        throw unreachable('unknown CA');
      }
      await untilAborted(sleep(endpoint === 'dropping' ? 1e9 : network.dialMs), signal);
      sessions.unshift(new FakeSession(fake, endpoint));
      return sessions[0] as Session;
    },
  };
  const connection = new NodeConnection('n1:7600', { dialler, clock, backgroundTimers: clock });
  const status = (timeoutMs = 60_000) =>
    withinLimits(clock, 'status', { timeoutMs }, (signal) => connection.service.status({}, signal));
  const nodeId = async (timeoutMs?: number) => (await clock.run(status(timeoutMs))).nodeId;
  const newest = () => sessions[0] as FakeSession;
  const openSockets = () => dials.filter(({ aborted }) => !aborted).length;
  return { fake, clock, network, connection, status, nodeId, newest, dials, openSockets };
}

t.test('the first status request also identifies the node', async (t) => {
  const { nodeId, newest } = connecting();
  t.equal(await nodeId(), 'n1');
  t.equal(newest().requests, 1);
});

t.test('a call succeeds soon after 78 s of dropped packets, with few sockets', async (t) => {
  const { clock, network, status, nodeId, openSockets } = connecting();
  network.endpoints = ['dropping'];
  const waiting = status(100_000);
  await clock.pass(78_000);
  t.ok(openSockets() <= 6);
  network.endpoints = ['n1'];
  t.equal(await nodeId(3000), 'n1');
  await waiting;
  t.equal(openSockets(), 1);
});

t.test('a slow resolver and a slow link still connect', async (t) => {
  const { network, nodeId } = connecting();
  Object.assign(network, { lookupMs: 8000, dialMs: 8000 });
  t.equal(await nodeId(16_500), 'n1');
});

t.test('each address of a name is tried', async (t) => {
  const { network, nodeId } = connecting();
  network.endpoints = ['refusing', 'dropping', 'n1'];
  t.equal(await nodeId(500), 'n1');
});

t.test('the error is that of the address that got furthest', async (t) => {
  const { network, nodeId } = connecting();
  network.endpoints = ['refusing', 'untrusted', 'refusing'];
  await t.rejects(nodeId(), { message: /unknown CA/ });
});

t.test('the last addresses serve while the resolver fails or hangs', async (t) => {
  const { network, nodeId, newest } = connecting();
  await nodeId();
  for (const lookupMs of [0, 30_000]) {
    Object.assign(network, { endpoints: [], lookupMs });
    newest().close();
    t.equal(await nodeId(500), 'n1');
  }
});

t.test('after a refusal, calls fail unsent, and a status waits for the next dial', async (t) => {
  const { network, connection, nodeId, dials } = connecting();
  const refusal = { message: /refused/, outcome: 'none' };
  network.endpoints = ['refusing'];
  await t.rejects(nodeId(), refusal);
  await t.rejects(connection.service.append({ entries: [] }, never), refusal);
  t.equal(dials.length, 1);
  network.endpoints = ['n1'];
  t.equal(await nodeId(500), 'n1');
});

t.test('dials end with the connection, or when no call waits', async (t) => {
  const { clock, network, connection, status, nodeId, openSockets } = connecting();
  network.endpoints = ['dropping'];
  await t.rejects(nodeId(1000), { code: 'DEADLINE' });
  await clock.pass(3000);
  t.equal(openSockets(), 0);
  const waiting = t.rejects(status(), { code: 'UNAVAILABLE', outcome: 'none' });
  await clock.pass(5000);
  connection.close();
  await waiting;
  t.equal(openSockets(), 0);
});

t.test('a silent session is replaced once another answers', async (t) => {
  const { nodeId, newest } = connecting();
  await nodeId();
  newest().silence();
  await t.rejects(nodeId(7000), { code: 'UNAVAILABLE', message: /was silent/ });
  t.equal(await nodeId(100), 'n1');
});

t.test('a silent session stays while a new one would not work either', async (t) => {
  const { clock, network, status, nodeId, newest, openSockets } = connecting();
  await nodeId();
  network.endpoints = ['dropping'];
  const [resume, waiting] = [newest().silence(), status()];
  await clock.pass(30_000);
  resume();
  await t.resolves(clock.run(waiting));
  await nodeId(500);
  t.equal(openSockets(), 1);
});

t.test('a session that recovers in only one direction is replaced soon', async (t) => {
  const { clock, network, status, nodeId, newest } = connecting();
  await nodeId();
  const first = newest();
  network.endpoints = ['dropping'];
  first.silence();
  status().catch(() => undefined);
  await clock.pass(13_100);
  network.endpoints = ['n1'];
  first.bytes += 100;
  await clock.pass(500);
  first.bytes += 100;
  await clock.pass(2500);
  t.notOk(first.isOpen);
});

t.test('a session that moves bytes is not silent', async (t) => {
  const { clock, status, nodeId, newest, dials } = connecting();
  await nodeId();
  const [resume, waiting] = [newest().silence(), status()];
  for (; newest().bytes < 10; newest().bytes += 1) await clock.pass(4000);
  resume();
  await clock.run(waiting);
  t.equal(dials.length, 1);
});

t.test('an upload without visible progress gets more time on each session', async (t) => {
  const { clock, nodeId, newest } = connecting();
  await nodeId();
  const upload = () => {
    newest().unconfirmedBytes = 2 ** 20;
    clock.after(15_000, newest().silence());
    return nodeId().catch(() => 'failed');
  };
  t.same([await upload(), await upload(), await upload()], ['failed', 'failed', 'n1']);
  newest().silence();
  await t.rejects(nodeId(7000), { message: /was silent/ }, 'but not on one that has worked');
});

t.test('a session to the wrong node is replaced when the name is correct', async (t) => {
  const { clock, network, nodeId } = connecting();
  network.endpoints = ['n2'];
  t.equal(await nodeId(), 'n2');
  await clock.pass(100);
  network.endpoints = ['n1'];
  for (let ms = 0; ms < guaranteedMs.recovery - 2000; ms += 500) {
    await nodeId();
    await clock.pass(500);
  }
  t.equal(await nodeId(), 'n1');
});

t.test('an election causes a lookup, but no dial', async (t) => {
  const { fake, clock, network, nodeId, dials } = connecting();
  await nodeId();
  fake.setLeader(undefined);
  for (let i = 0; i < 3; i += 1) await nodeId();
  await clock.pass(1000);
  t.same([network.lookups, dials.length], [2, 1]);
});

t.test('a status is confirmed only by its own digest', async (t) => {
  const { clock, connection, status, newest } = connecting();
  const known = await clock.run(status());
  t.notOk(await connection.confirms(known, never), 'without an announcement');
  newest().statusDigest = statusDigest(known);
  t.ok(await connection.confirms(known, never));
  const [resume, late] = [newest().silence(), connection.confirms(known, never)];
  newest().statusDigest = statusDigest({ ...known, impairment: { kind: 'disk', reason: '' } });
  resume();
  t.notOk(await late, 'after an announcement that precedes the reply');
});

t.test('an unused session is closed', async (t) => {
  const { clock, nodeId, newest } = connecting();
  await nodeId();
  clock.advance(31 * 60_000);
  t.notOk(newest().isOpen);
  t.equal(await nodeId(), 'n1');
});

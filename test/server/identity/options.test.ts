import t from 'tap';
import type { NodeOptions } from '../../../server/settings/options.js';
import { Node } from '../../../index.js';
import { resolveOptions } from '../../../server/settings/options.js';

const valid: NodeOptions = {
  id: 'n1',
  clusterName: 'orders',
  directory: '/data',
  insecure: true,
};
const addresses = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`n${i + 1}`, `host:${i + 1}`]));

t.test('an invalid option is rejected with its name, its value and what to do', async (t) => {
  const invalid: [Partial<NodeOptions>, string][] = [
    [{ id: 'N 1' }, "id must be 1 to 32 lower-case letters, digits or dashes, got 'N 1'"],
    [
      { directory: '' },
      'directory (--data) is missing; give each node a data directory of its own',
    ],
    [
      { listen: '0.0.0.0:7600' },
      'listen is 0.0.0.0:7600, a wildcard that clients cannot connect to; set advertise (--advertise) ' +
        'to the address that clients use, such as db1.example.com:7600',
    ],
    [
      { listen: '[::]:7600', advertise: '[0:0::0]:7600' },
      'advertise is [0:0::0]:7600, a wildcard that clients cannot connect to; set advertise ' +
        '(--advertise) to the address that clients use, such as db1.example.com:7600',
    ],
    [
      { peers: { ...addresses(3), n2: '0.0.0.0:7601' } },
      'address of n2 in peers is 0.0.0.0:7601, a wildcard that peers cannot connect to; ' +
        'use its host name, and set the wildcard as peerListen (--peer-listen)',
    ],
    [{ listen: '127.0.0.1' }, "listen must be host:port, such as 127.0.0.1:7600, got '127.0.0.1'"],
    [
      { peers: { n2: 'host:2', n3: 'host:3', n4: 'host:4' } },
      'peers lists n2, n3, n4, but not this node; add n1 and its address, or set id (--id, LOGLOG_ID) to one of those',
    ],
    [
      { peers: addresses(4) },
      'peers lists 4 nodes; use an odd number of nodes: 4 tolerate no more failures than 3',
    ],
    [{ peers: addresses(9) }, 'peers lists 9 nodes; use at most 7'],
    [
      { electionTimeoutMs: 3 },
      'electionTimeoutMs (--election-timeout) must be an integer between 20 and 600000, got 3',
    ],
    [
      { checkpointBytesMax: 1.5 },
      'checkpointBytesMax (--checkpoint-bytes) must be an integer of at least 4096, got 1.5',
    ],
    [
      { clusterName: 'My Orders' },
      'clusterName (--cluster-name) must be 1 to 32 lower-case letters, digits or dashes, ' +
        "got 'My Orders'",
    ],
  ];
  for (const [options, message] of invalid) {
    t.throws(() => resolveOptions({ ...valid, ...options }), { code: 'CONFIG_INVALID', message });
  }
});

t.test('a member without listen prefers a fixed port only on a host of its own', async (t) => {
  const portWith = (options: Partial<NodeOptions>) =>
    resolveOptions({ ...valid, ...options }).preferredClientPort;
  const peers = { n1: 'a:7601', n2: 'b:7601', n3: 'c:7601' };
  t.equal(portWith({ peers }), 7609);
  t.equal(portWith({ peers, peerListen: '0.0.0.0:7601' }), 7609);
  t.equal(portWith({ join: ['b:7601'], peerListen: 'a:7601' }), 7609);
  t.equal(portWith({ peers, listen: 'a:0' }), undefined);
  t.equal(portWith({ peers: { ...peers, n1: '127.0.0.1:7601' } }), undefined);
  t.equal(portWith({ peers: addresses(3) }), undefined);
  t.equal(portWith({ peers: addresses(1) }), undefined);
});

t.test('old entries are kept unless an option says which to remove', async (t) => {
  const everything = { retainBytes: Infinity, retainAgeMs: Infinity, retainFreeBytes: 0 };
  t.match(resolveOptions(valid), everything);
  t.equal(resolveOptions({ ...valid, retainBytes: 10 ** 9 }).retainBytes, 10 ** 9);
  t.throws(() => resolveOptions({ ...valid, retainBytes: 1000 }), {
    message: 'retainBytes (--retain-bytes) must be an integer of at least 65536, got 1000',
  });
});

t.test('options of another type, missing ones and unknown ones are rejected by name', async (t) => {
  const started = (options: object) => Node.start(options as NodeOptions);
  const rejects = (options: object, message: RegExp) =>
    t.rejects(started(options), { code: 'CONFIG_INVALID', message });
  await rejects({ directory: '/data' }, /^Node.start needs the option id, a string$/);
  await rejects({ id: 'n1', directory: t.testdir() }, /needs the option clusterName/);
  await rejects({ id: 'n1', clusterName: 'orders' }, /needs the option directory/);
  await rejects({ ...valid, id: 1 }, /^option id of Node.start must be a string, got 1$/);
  await rejects({ ...valid, clusterID: 'a' }, /has no option 'clusterID'; it takes id, /);
  await rejects({ ...valid, scrubIntervalMs: '5' }, /scrubIntervalMs .* must be a number, got '5'/);
  await rejects(
    { ...valid, peers: 'n1=a:1' },
    /^option peers .* must be an object such as .* got 'n1=a:1'/,
  );
  t.ok(resolveOptions({ ...valid, listen: '0.0.0.0:1', advertise: 'host:1' }));
  t.ok(resolveOptions({ ...valid, peers: addresses(3), peerListen: '[::]:1' }));
});

t.test('members are sorted, and a node listens for peers at its own address', async (t) => {
  const peers = { n3: 'c:3', n1: '[::1]:1', n2: 'b:2' };
  const { members, peerListen } = resolveOptions({ ...valid, peers });
  t.same(members, ['n1', 'n2', 'n3']);
  t.same(peerListen, { host: '::1', port: 1 });
});

t.test('a node of several always listens for clients, a single one only if told', async (t) => {
  const own = { ...valid, peers: { n1: 'a.internal:1', n2: 'b:2', n3: 'c:3' } };
  t.match(resolveOptions({ ...own, peerListen: '0.0.0.0:7601' }), {
    listen: { host: '0.0.0.0', port: 0 },
    advertise: 'a.internal:0',
  });
  t.match(resolveOptions({ ...own, listen: 'x:5' }), {
    listen: { host: 'x', port: 5 },
    advertise: undefined,
  });
  t.equal(resolveOptions(valid).listen, undefined);
});

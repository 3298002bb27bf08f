/** Whatever comes in on a node's ports: a clear error with a code, nothing lost, and it goes on. */
import { once } from 'node:events';
import { get } from 'node:http';
import { connect as connectSocket, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { join } from 'node:path';
import { readFile, writeFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { clientPorts } from '../../../cli/serve/local-cluster.js';
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import type { ErrorCode, NodeOptions } from '../../../index.js';
import { connect, LogLogError, Node } from '../../../index.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { dataBatch } from '../../support/raw-streams.js';
import { RawConnection } from './raw-connection.js';

const signal = new AbortController().signal;

async function codeOf(call: Promise<unknown>): Promise<ErrorCode | 'none'> {
  try {
    await call;
  } catch (error) {
    if (error instanceof LogLogError) return error.code;
    throw error;
  }
  return 'none';
}

t.test('one node, every kind of bad input', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const { address } = await cluster.leader();
  const client = await cluster.client();
  const connection = new RawConnection(t, address);

  t.test('batches that are rejected, each alone', async (t) => {
    const writer = connection.writer({ session: 1 });
    await writer.opened();
    const good = dataBatch(1, 'text');
    const lying = Buffer.from(good.body);
    lying.writeUInt32LE(1000, 0);
    writer.send({ ...good, body: lying });
    t.equal((await writer.rejected(1)).code, 'BAD_FRAMING');
    writer.send({ ...good, sequence: 2, body: Buffer.alloc(0) });
    t.equal((await writer.rejected(2)).code, 'EMPTY_APPEND');
    writer.send(dataBatch(3, 'x'.repeat(65), { kind: 'fence' }));
    t.equal((await writer.rejected(3)).code, 'INVALID_ARGUMENT');
    writer.send(dataBatch(4, ''));
    await writer.acknowledged(4);
  });

  t.test('a batch that does not match its checksum has to be sent again', async (t) => {
    const writer = connection.writer({ session: 2 });
    const epoch = await writer.opened();
    writer.send(dataBatch(1, 'damaged', { checksum: 1 }));
    t.match(await writer.ended(), { code: 'BAD_CHECKSUM', retry: 'safe' });
    const again = connection.writer({ session: 2, epoch });
    await again.opened();
    const whole = dataBatch(1, 'damaged');
    again.send({ ...whole, checksum: crc32(whole.body) });
    await again.acknowledged(1);
  });

  t.test('messages that break the rules of the stream', async (t) => {
    const hasty = connection.writer({ session: 3 });
    hasty.send(dataBatch(1, 'before the welcome'));
    t.equal((await hasty.ended())?.code, 'INVALID_ARGUMENT');
    const skipping = connection.writer({ session: 4 });
    await skipping.opened();
    skipping.send(dataBatch(1, 'first'));
    await skipping.acknowledged(1);
    skipping.send(dataBatch(3, 'third'));
    t.match(await skipping.ended(), { code: 'INVALID_ARGUMENT', message: /3.* 1/ });
  });

  t.test('a session that never began, and a sequence used for other bytes', async (t) => {
    const unknown = connection.writer({ session: 5, epoch: 12_345 });
    t.equal((await unknown.ended())?.code, 'PRODUCER_EXPIRED');
    const first = connection.writer({ session: 5 });
    const epoch = await first.opened();
    first.send(dataBatch(1, 'these bytes'));
    await first.acknowledged(1);
    const again = connection.writer({ session: 5, epoch });
    await again.opened();
    again.send(dataBatch(1, 'other bytes'));
    t.equal((await again.rejected(1)).code, 'SEQUENCE_REUSED');
  });

  t.test('a session that nobody drew, and a name that is too long', async (t) => {
    t.equal((await connection.writer({ session: 0 }).ended())?.code, 'INVALID_ARGUMENT');
    const producer = 'x'.repeat(257);
    t.match(await connection.writer({ producer }).ended(), { limit: 256 });
  });

  t.test('other versions of the protocol', async (t) => {
    const later = connection.writer({ versions: { min: 2, max: 99 } });
    t.match(await later.ended(), { code: 'PROTOCOL_VERSION', message: /1 to 1.* 2 to 99/ });
    const both = connection.writer({ session: 6, versions: { min: 1, max: 99 } });
    await both.opened();
    t.equal(both.welcome?.version, 1);
  });

  t.test('another cluster', async (t) => {
    const connection = grpcTransportAs({}).open(address);
    const call = connection.service.status({ clusterId: 'ab'.repeat(32) }, signal);
    t.equal(await codeOf(call), 'WRONG_CLUSTER');
    connection.close();
    t.equal(await codeOf(connect(address, { clusterId: 'ab'.repeat(32) })), 'WRONG_CLUSTER');
  });

  t.test('a unary append of nothing, and one too large', async (t) => {
    const connection = grpcTransportAs({}).open(address);
    t.teardown(() => connection.close());
    const append = (...entries: Buffer[]) => codeOf(connection.service.append({ entries }, signal));
    t.equal(await append(), 'EMPTY_APPEND');
    t.equal(await append(Buffer.alloc(0)), 'none', 'an empty entry is an entry');
    t.equal(await append(Buffer.alloc(2 ** 24)), 'ENTRY_TOO_LARGE');
    t.equal(await append(Buffer.alloc(9e6), Buffer.alloc(8e6)), 'BATCH_TOO_LARGE');
    t.equal(await append(Buffer.from('plain bytes')), 'none');
  });

  t.test('an HTTP request on the gRPC port', async (t) => {
    const request = get(`http://${address}/`);
    const [response] = await once(request, 'response');
    t.equal(response.statusCode, 400);
    t.match(await text(response), 'NOT_GRPC');
  });

  t.test('garbage on the gRPC port', async (t) => {
    const { port } = new URL(`tcp://${address}`);
    const socket = connectSocket(Number(port), '127.0.0.1');
    const closed = new Promise((resolve) => socket.on('error', resolve).on('close', resolve));
    socket.end(Buffer.alloc(100_000, 0xa5));
    await closed;
    t.pass('the connection was closed');
  });

  const { end } = await client.append('it goes on');
  t.equal((await client.end()).dataEnd, end);
});

t.test('nothing listens there', async (t) => {
  const port = await freeBasePort(1);
  const connecting = connect(`127.0.0.1:${port}`, { timeoutMs: 500 });
  const error = await connecting.catch((reason: unknown) => reason);
  if (!(error instanceof LogLogError)) return t.fail('a LogLogError');
  t.equal(error.code, 'UNAVAILABLE');
  t.match(error.message, `127.0.0.1:${port}`);
});

t.test('directories and options that do not fit', async (t) => {
  const directory = await temporaryDirectory(t);
  const [port, ...peerPorts] = clientPorts(await freeBasePort(4), 4);
  const options: NodeOptions = { id: 'n1', clusterName: 'one', directory: join(directory, 'a') };
  const start = async (more: Partial<NodeOptions>) => {
    let node: Node | undefined;
    const starting = Node.start({ ...options, ...more }).then((started) => (node = started));
    const code = await codeOf(starting);
    await node?.stop();
    return code;
  };
  t.equal(await start({}), 'none', 'the first time');
  t.equal(await start({}), 'none', 'and again');
  t.equal(await start({ id: 'n2' }), 'WRONG_NODE', "another node's directory");
  t.equal(await start({ clusterName: 'two' }), 'WRONG_CLUSTER');
  t.equal(await start({ segmentBytesMax: 1 }), 'CONFIG_INVALID');
  t.equal(await start({ segmentBytesMax: 2 ** 20 }), 'CONFIG_INVALID', 'it is fixed');
  const [first = '', second = '', third = ''] = peerPorts.map((one) => `127.0.0.1:${one}`);
  const peers = { n1: first, n2: second, n3: third };
  const two = { n1: first, n2: second };
  t.equal(await start({ peers: two }), 'CONFIG_INVALID', 'an even number of nodes');
  t.equal(await start({ directory: '/dev/null/x' }), 'DISK_FAILED', 'no place for a directory');
  t.equal(await start({ id: 'n9', peers }), 'CONFIG_INVALID', 'a list that does not name it');
  t.equal(await start({ listen: '127.0.0.1' }), 'CONFIG_INVALID', 'no port');
  t.equal(await start({ id: 'N 1' }), 'CONFIG_INVALID');

  const node = await Node.start(options);
  t.equal(await start({}), 'DIRECTORY_IN_USE', 'a second node on the same directory');
  await node.stop();

  const taken = createServer().listen(port, '127.0.0.1');
  await once(taken, 'listening');
  t.equal(await start({ listen: `127.0.0.1:${port}` }), 'ADDRESS_IN_USE');
  taken.close();
  t.equal(await start({ listen: `127.0.0.1:${port}` }), 'none', 'and it starts all the same later');

  const identity = join(directory, 'a', 'identity');
  const good = await readFile(identity);
  const flipped = Buffer.from(good);
  const flipIn = (copy: number) => flipped.writeUInt8(flipped.readUInt8(copy + 30) ^ 1, copy + 30);
  flipIn(0);
  await writeFile(identity, flipped);
  t.equal(await start({}), 'none', 'a flipped bit in one copy of the identity');
  t.equal((await readFile(identity)).equals(good), true, 'which is repaired');
  flipIn(good.length / 2);
  await writeFile(identity, flipped);
  t.equal(await start({}), 'DATA_CORRUPT', 'flipped bits in both');
  await writeFile(identity, good);
  t.equal(await start({}), 'none');
});

/** What grpc-health-probe, Kubernetes and grpcurl send, from a client that knows only their protocols. */
import type { Client, ServiceError } from '@grpc/grpc-js';
import { status as grpcStatus } from '@grpc/grpc-js';
import { once } from 'node:events';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import t from 'tap';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { readText } from '../../project/repository.js';
import { grpcClient } from './grpc-fixture.js';

const health = protobuf.parse(readText('proto/grpc/health/v1/health.proto')).root;
const reflection = protobuf.parse(readText('proto/grpc/reflection/v1/reflection.proto')).root;
const logService = 'loglog.v1.LogLogService';

type Fields = Record<string, unknown>;

const encoder = (type: protobuf.Type) => (fields: Fields) =>
  Buffer.from(type.encode(type.fromObject(fields)).finish());
const decoder = (type: protobuf.Type) => (bytes: Buffer) =>
  type.toObject(type.decode(bytes), { enums: String, defaults: true }) as Fields;

const encodeCheck = encoder(health.lookupType('HealthCheckRequest'));
const decodeCheck = decoder(health.lookupType('HealthCheckResponse'));

function ask(client: Client, method: string, fields: Fields, decode = decodeCheck) {
  return new Promise<Fields>((resolve, reject) => {
    const path = `/grpc.health.v1.Health/${method}`;
    const done = (error: ServiceError | null, reply?: Fields) =>
      reply === undefined ? reject(error as ServiceError) : resolve(reply);
    client.makeUnaryRequest(path, encodeCheck, decode, fields, done);
  });
}

function watch(client: Client, service: string) {
  const path = '/grpc.health.v1.Health/Watch';
  const stream = client.makeServerStreamRequest(path, encodeCheck, decodeCheck, { service });
  const ended = once(stream, 'error').then(([error]) => error as ServiceError);
  return { next: async () => (await once(stream, 'data'))[0] as Fields, ended };
}

t.test('health tells a node that is alive from one that clients can work with', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const leader = await cluster.leader();
  const [follower, other] = await cluster.followers();
  if (follower === undefined || other === undefined) throw new Error('there are two followers');
  const client = grpcClient(follower.address);
  t.teardown(() => client.close());
  t.same(await ask(client, 'Check', { service: '' }), { status: 'SERVING' });
  t.same(await ask(client, 'Check', { service: logService }), { status: 'SERVING' });
  await t.rejects(ask(client, 'Check', { service: 'other' }), { code: grpcStatus.NOT_FOUND });
  const decodeList = decoder(health.lookupType('HealthListResponse'));
  t.same(await ask(client, 'List', {}, decodeList), {
    statuses: ['', logService].map((key) => ({ key, value: { status: 'SERVING' } })),
  });

  const alive = watch(client, '');
  const ready = watch(client, logService);
  const unknown = watch(client, 'other');
  t.same(await Promise.all([alive.next(), ready.next(), unknown.next()]), [
    { status: 'SERVING' },
    { status: 'SERVING' },
    { status: 'SERVICE_UNKNOWN' },
  ]);
  const change = ready.next();
  await Promise.all([leader, other].map(({ id }) => cluster.stopNode(id)));
  t.same(await change, { status: 'NOT_SERVING' }, 'there is no leader');
  t.same(await ask(client, 'Check', { service: '' }), { status: 'SERVING' });
  const end = alive.next();
  await cluster.stopNode(follower.id);
  t.same(await end, { status: 'NOT_SERVING' });
  t.match(await alive.ended, { code: grpcStatus.UNAVAILABLE });
  await Promise.all([ready.ended, unknown.ended]);
});

t.test('reflection describes every service, in both versions', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = grpcClient(cluster.node('n1').address);
  t.teardown(() => client.close());
  for (const version of ['v1', 'v1alpha']) {
    const stream = client.makeBidiStreamRequest(
      `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
      encoder(reflection.lookupType('ServerReflectionRequest')),
      decoder(reflection.lookupType('ServerReflectionResponse')),
    );
    const tell = async (question: Fields) => {
      stream.write(question);
      return (await once(stream, 'data'))[0] as Record<string, Fields>;
    };
    const listed = await tell({ host: 'here', listServices: '' });
    t.match(listed, { validHost: 'here', originalRequest: { listServices: '' } });
    const services = listed['listServicesResponse']?.['service'] as readonly { name: string }[];
    t.same(services.map(({ name }) => name).toSorted(), [
      'grpc.health.v1.Health',
      'grpc.reflection.v1.ServerReflection',
      'grpc.reflection.v1alpha.ServerReflection',
      logService,
    ]);
    for (const { name } of services) {
      const found = await tell({ fileContainingSymbol: name });
      const files = found['fileDescriptorResponse']?.['fileDescriptorProto'];
      const file = Array.isArray(files) ? (files[0] as Buffer) : Buffer.alloc(0);
      // A FileDescriptorSet: its field 1, which is bytes, has the file.
      const set = protobuf.Writer.create().uint32(0x0a).bytes(file).finish();
      const root = protobuf.Root.fromDescriptor(set);
      t.ok(root.lookupService(name).methodsArray.length > 0, name);
      const { name: fileByFilename } = descriptor.FileDescriptorProto.decode(file).toJSON();
      const again = await tell({ fileByFilename });
      t.same(again['fileDescriptorResponse'], found['fileDescriptorResponse']);
    }
    t.match(await tell({ fileContainingSymbol: `${logService}.Append` }), {
      fileDescriptorResponse: Object,
    });
    t.match(await tell({ fileContainingSymbol: 'loglog.v1.Nothing' }), {
      errorResponse: { errorCode: grpcStatus.NOT_FOUND },
    });
    stream.end();
    await once(stream, 'end');
  }
});

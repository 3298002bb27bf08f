/** A server that asks who calls, with a service that answers everything. */
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import type { Test } from 'tap';
import type { ClientIdentity } from '../../../client/transport/grpc-transport.js';
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import { liveCertificates } from '../../../common/certificates.js';
import type { Logger } from '../../../common/logger.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { asLogLogError } from '../../../proto/errors.js';
import type { LogNames } from '../../../proto/logs.js';
import type { NodeApi } from '../../../proto/methods.js';
import type { TailStream, UploadStream } from '../../../proto/service.js';
import { Access } from '../../../server/access/access.js';
import { guard } from '../../../server/access/guarded-service.js';
import { GrpcServer } from '../../../server/api/grpc-server.js';
import { nodeUri } from '../../../common/certificate-names.js';
import { RecordingService } from '../api/recording-service.js';
import { TestAuthority } from '../../support/certificates.js';

export const issuer = 'https://login.example.com/';
export const audience = 'loglog';

export const hashOf = (token: string) =>
  `sha256:${createHash('sha256').update(token).digest('hex')}`;

/** Its streams close as soon as they are open. */
function answeringService(): NodeApi & LogNames {
  return Object.assign(new RecordingService(), {
    write: (_hello: unknown, handlers: Closing) => closing(handlers),
    stage: (_hello: unknown, handlers: Closing) => closing(handlers),
    tail: (_request: unknown, handlers: Closing) => closing(handlers),
  });
}

interface Closing {
  onClose(): void;
}

function closing(handlers: Closing): UploadStream<unknown> & TailStream {
  queueMicrotask(() => handlers.onClose());
  const nothing = () => undefined;
  return { send: () => true, credit: nothing, finish: nothing, close: nothing };
}

/** Signs JSON web tokens. */
export class TestIssuer {
  readonly keysFile: string;
  readonly #key: CryptoKeyLike;

  static async create(directory: string): Promise<TestIssuer> {
    const { publicKey, privateKey } = await generateKeyPair('ES256');
    const keysFile = join(directory, 'keys.json');
    const key = { ...(await exportJWK(publicKey)), alg: 'ES256' };
    await writeFile(keysFile, JSON.stringify({ keys: [key] }));
    return new TestIssuer(keysFile, privateKey);
  }

  private constructor(keysFile: string, key: CryptoKeyLike) {
    this.keysFile = keysFile;
    this.#key = key;
  }

  sign(subject: string, claims: object = {}, expires: string | number = '1h'): Promise<string> {
    return new SignJWT({ ...claims })
      .setProtectedHeader({ alg: 'ES256' })
      .setSubject(subject)
      .setIssuer(issuer)
      .setAudience(audience)
      .setExpirationTime(expires)
      .sign(this.#key);
  }
}
type CryptoKeyLike = Parameters<SignJWT['sign']>[0];

export interface GuardedServer {
  readonly address: string;
  readonly authority: TestAuthority;
  readonly issuer: TestIssuer;
  readonly accessFile: string;
  /** A connection of somebody, with what it shows. */
  connect(identity: ClientIdentity): NodeApi;
}

export async function startGuarded(
  t: Pick<Test, 'teardown'>,
  rulesOf: (keysFile: string) => object,
  {
    service = answeringService(),
    logger = quiet,
  }: { service?: NodeApi & LogNames; logger?: Logger } = {},
): Promise<GuardedServer> {
  const authority = await TestAuthority.create(t);
  const issuer = await TestIssuer.create(authority.directory);
  const accessFile = join(authority.directory, 'access.json');
  await writeFile(accessFile, JSON.stringify(rulesOf(issuer.keysFile)));
  const access = await Access.open({
    file: accessFile,
    nodeUris: nodeUri('test', ''),
    asksForCertificate: true,
    clock: systemClock,
    logger,
  });
  const server = await GrpcServer.start(service, {
    admit: guard(service, access),
    host: '127.0.0.1',
    port: 0,
    certificates: await liveCertificates(await authority.nodes('n1'), systemClock, quiet),
    mustCertify: false,
  });
  const connections: { close(): void }[] = [];
  t.teardown(async () => {
    for (const connection of connections) connection.close();
    access.close();
    await server.close(0);
  });
  return {
    address: server.address,
    authority,
    issuer,
    accessFile,
    connect(identity) {
      const connection = grpcTransportAs(identity).open(server.address);
      connections.push(connection);
      return connection.service;
    },
  };
}

/** What becomes of one call of each kind: `ok`, or the code of the error. */
export const calls: Readonly<Record<keyof NodeApi, (service: NodeApi) => Promise<string>>> = {
  append: unary((service, signal) => service.append({ entries: [Buffer.from('x')] }, signal)),
  read: unary((service, signal) => service.read({ offset: 0, limit: 1, waitMs: 0 }, signal)),
  end: unary((service, signal) => service.end({ linearizable: true }, signal)),
  status: unary((service, signal) => service.status({}, signal)),
  transfer: unary((service, signal) => service.transfer({}, signal)),
  trim: unary((service, signal) => service.trim({ before: 0 }, signal)),
  appendMany: unary((service, signal) =>
    service.appendMany({ appends: [{ entries: [Buffer.from('x')], key: 'k' }] }, signal),
  ),
  reclaim: unary((service, signal) => service.reclaim({}, signal)),
  reportState: unary((service, signal) =>
    service.reportState(
      { machine: 'm', stateBytes: 0, snapshotOffset: 0, beginsSnapshot: false },
      signal,
    ),
  ),
  changeMembers: unary((service, signal) =>
    service.changeMembers({ change: { type: 'finalize' } }, signal),
  ),
  saveCursor: unary((service, signal) => service.saveCursor({ name: 'c' }, signal)),
  holdCursor: unary((service, signal) =>
    service.holdCursor({ name: 'c', session: 1, leaseMs: 1000 }, signal),
  ),
  readCursors: unary((service, signal) => service.readCursors({}, signal)),
  readBase: unary((service, signal) => service.readBase({ position: 0 }, signal)),
  listLogs: unary((service, signal) => service.listLogs({ linearizable: false }, signal)),
  takeCut: unary((service, signal) => service.takeCut({}, signal)),
  changeLogs: unary((service, signal) =>
    service.changeLogs({ change: { type: 'create', name: 'audit' } }, signal),
  ),
  relay: unary((service, signal) =>
    service.relay({ service: 's', appends: false, payload: Buffer.alloc(1) }, signal),
  ),
  write: stream((service, handlers) =>
    service.write({ versions: { min: 1, max: 1 }, session: 1, epoch: 0 }, handlers),
  ),
  stage: stream((service, handlers) =>
    service.stage({ versions: { min: 1, max: 1 }, session: 1 }, handlers),
  ),
  tail: stream((service, handlers) => service.tail({ offset: 0, limit: 1 }, handlers)),
};

function unary(call: (service: NodeApi, signal: AbortSignal) => Promise<unknown>) {
  return (service: NodeApi) =>
    call(service, AbortSignal.timeout(10_000)).then(
      () => 'ok',
      (error: unknown) => asLogLogError(error).code,
    );
}

interface AnyHandlers {
  onReply(): void;
  onPage(): void;
  onDrain(): void;
  onClose(error?: unknown): void;
}

function stream(open: (service: NodeApi, handlers: AnyHandlers) => { finish(): void }) {
  return (service: NodeApi) =>
    new Promise<string>((resolve) => {
      const ignored = { onReply() {}, onPage() {}, onDrain() {} };
      const opened = open(service, {
        ...ignored,
        onClose: (error) => resolve(error === undefined ? 'ok' : asLogLogError(error).code),
      });
      opened.finish();
    });
}

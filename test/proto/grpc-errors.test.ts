/** Errors of a node as gRPC status, and back. */
import { Metadata } from '@grpc/grpc-js';
import t from 'tap';
import type { ErrorCode, ErrorExtras } from '../../proto/errors.js';
import { errorCodes, grpcStatus, LogLogError } from '../../proto/errors.js';
import { errorFromGrpc, statusFromError } from '../../proto/grpc.js';
import { serviceError } from './service-error.js';

t.test('a proxy never repeats a request that may duplicate entries', async (t) => {
  const statusOf = (code: ErrorCode, extras: ErrorExtras) =>
    statusFromError(new LogLogError(code, 'x', extras)).code;
  const codes = Object.keys(errorCodes) as ErrorCode[];
  const { UNAVAILABLE, INTERNAL, RESOURCE_EXHAUSTED, DEADLINE_EXCEEDED, CANCELLED } = grpcStatus;
  const repeated: readonly number[] = [
    ...[UNAVAILABLE, INTERNAL, RESOURCE_EXHAUSTED, DEADLINE_EXCEEDED, CANCELLED],
  ];
  for (const code of codes) {
    const own = grpcStatus[errorCodes[code].status];
    t.equal(statusOf(code, { outcome: 'none' }), own, code);
    t.equal(statusOf(code, { outcome: 'unknown', retry: 'safe' }), own, `${code}, exactly`);
    const unknown = statusOf(code, { outcome: 'unknown' });
    t.equal(unknown, repeated.includes(own) ? grpcStatus.ABORTED : own, `${code}, unknown`);
  }
});

t.test('an error message of any length and content fits into a gRPC status', async (t) => {
  const status = statusFromError(new LogLogError('BAD_FRAMING', '\ud800' + '€'.repeat(100_000)));
  t.doesNotThrow(() => encodeURI(status.details), 'grpc-js does that');
  t.ok(status.details.length <= 1024);
});

t.test('an unknown error code of a later version is kept in the message', async (t) => {
  const status = statusFromError(new LogLogError('CONDITION_FAILED', 'no'));
  const [trailer] = status.metadata.get('grpc-status-details-bin') as Buffer[];
  const renamed = Buffer.from(
    (trailer as Buffer).toString('latin1').replace('CONDITION_FAILED', 'SOMETHING_LATER_'),
    'latin1',
  );
  status.metadata.set('grpc-status-details-bin', renamed);
  t.match(errorFromGrpc(serviceError(status), 'none'), {
    code: 'INTERNAL',
    message: 'SOMETHING_LATER_: no',
  });
});

t.test('without a readable detail, the gRPC status becomes the error', async (t) => {
  const expected: readonly (readonly [number, ErrorCode])[] = [
    [grpcStatus.UNAVAILABLE, 'UNAVAILABLE'],
    [grpcStatus.CANCELLED, 'CANCELLED'],
    [grpcStatus.DEADLINE_EXCEEDED, 'DEADLINE'],
    [grpcStatus.RESOURCE_EXHAUSTED, 'RESOURCE_EXHAUSTED'],
    [grpcStatus.UNIMPLEMENTED, 'PROTOCOL_VERSION'],
    [grpcStatus.UNKNOWN, 'INTERNAL'],
  ];
  const damaged = new Metadata();
  damaged.set('grpc-status-details-bin', Buffer.from([0xff]));
  for (const metadata of [new Metadata(), damaged]) {
    for (const [code, expectedCode] of expected) {
      const failure = serviceError({ code, details: 'connect ECONNREFUSED', metadata });
      const told = errorFromGrpc(failure, 'unknown');
      t.match(told, { code: expectedCode, outcome: 'unknown', message: /connect ECONNREFUSED/ });
      t.equal(told.cause, failure);
    }
  }
  t.match(errorFromGrpc(new TypeError('odd'), 'none'), { code: 'INTERNAL', message: /odd/ });
});

t.test("a proxy's own reply means that the node cannot be reached", async (t) => {
  const replies = [
    [grpcStatus.UNIMPLEMENTED, 'Received HTTP status code 404'],
    [grpcStatus.UNKNOWN, 'Received HTTP status code 500'],
    [grpcStatus.UNIMPLEMENTED, ''],
  ] as const;
  for (const [code, details] of replies) {
    const failure = serviceError({ code, details, metadata: new Metadata() });
    t.match(errorFromGrpc(failure, 'none'), { code: 'UNAVAILABLE', message: /a proxy/ });
  }
});

/** A service whose relayed calls are answered by the test, and clients whose stream is open. */
import type { Test } from 'tap';
import { grpcTransportAs } from '../../../../client/transport/grpc-transport.js';
import type { Deferred } from '../../../../common/call-scope.js';
import { deferred } from '../../../../common/call-scope.js';
import { systemClock } from '../../../../common/system.js';
import type { RelayReply, RelayRequest, RelayService } from '../../../../proto/relay.js';
import type { WaitForCapacity } from '../../../../proto/service.js';
import { GrpcServer } from '../../../../server/api/grpc-server.js';
import { until } from '../grpc-fixture.js';
import { RecordingService } from '../recording-service.js';

interface HeldCall extends Deferred<RelayReply> {
  readonly signal: AbortSignal;
  readonly waitForCapacity: WaitForCapacity | undefined;
}

/** Holds the calls to the service `hold`, and echoes all others. */
export function echoService() {
  const held: HeldCall[] = [];
  const echoed: string[] = [];
  const relay: RelayService['relay'] = async ({ service, payload }, signal, waitForCapacity) => {
    if (service !== 'hold') {
      echoed.push(String(payload));
      return { payload };
    }
    const reply = deferred<RelayReply>();
    held.push({ ...reply, signal, waitForCapacity });
    return reply.promise;
  };
  return Object.assign(new RecordingService(), { relay, held, echoed });
}

export const never = (): AbortSignal => new AbortController().signal;

export function requestOf(text: string, service = 'echo'): RelayRequest {
  return { service, appends: false, payload: Buffer.from(text) };
}

export async function echo(api: RelayService, text: string): Promise<string> {
  return String((await api.relay(requestOf(text), never())).payload);
}

export function hold(api: RelayService, signal = never()): Promise<RelayReply> {
  return api.relay(requestOf('', 'hold'), signal);
}

/** The first call opens the stream, whose greeting arrives during the next two round trips. */
export async function openRelayStream(api: RelayService, text = ''): Promise<void> {
  for (let count = 0; count < 3; count += 1) await echo(api, text);
}

export async function serveEcho(t: Test, options: { connectionsMax?: number } = {}) {
  // A client whose event loop seems busy makes unary calls, which would change the counts and the order on a busy host.
  const nowMs = systemClock.monotonicMs();
  t.capture(systemClock, 'monotonicMs', () => nowMs);
  const service = echoService();
  const counts = { grpcCalls: 0 };
  const admit = () => ((counts.grpcCalls += 1), service);
  const server = await GrpcServer.start(service, { host: '127.0.0.1', port: 0, admit, ...options });
  t.teardown(() => server.close(0));
  const connect = async (address = server.address) => {
    const connection = grpcTransportAs({}).open(address);
    t.teardown(() => connection.close());
    await openRelayStream(connection.service);
    counts.grpcCalls = service.echoed.length = 0;
    return connection.service;
  };
  const untilHeld = (count: number) => until(() => service.held.length === count);
  return { service, server, counts, connect, untilHeld };
}

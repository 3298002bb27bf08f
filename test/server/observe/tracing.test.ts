/** With the real SDK of OpenTelemetry in this process, which is the application and the node. */
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { context, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import t from 'tap';
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import { loglogMethods } from '../../../proto/methods.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { echo, serveEcho } from '../api/relay/fixture.js';

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
t.teardown(() => provider.shutdown());

/** The spans of one trace, by their names. */
function spansOf(traceId: string) {
  const spans = exporter.getFinishedSpans();
  return new Map(
    spans.flatMap((span) => (span.spanContext().traceId === traceId ? [[span.name, span]] : [])),
  );
}

t.test('appends and reads are spans of the application, and the node continues them', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = await cluster.client();
  const request = trace.getTracer('test').startSpan('request');
  const { traceId, spanId } = request.spanContext();
  const { offset } = await context.with(trace.setSpan(context.active(), request), async () => {
    const appended = await client.append('hello', { key: 'order-17' });
    await client.readPage({ offset: appended.offset, limit: 1 });
    await t.rejects(client.append('late', { expect: 0 }), { code: 'CONDITION_FAILED' });
    return appended;
  });
  // The node has failed spans too, if it refused the first append during its election.
  const failed = exporter
    .getFinishedSpans()
    .filter(({ kind, status }) => kind === SpanKind.CLIENT && status.code === SpanStatusCode.ERROR);
  t.equal(failed.length, 1);
  t.match(failed[0], { name: 'loglog append', parentSpanContext: { spanId } });
  const spans = spansOf(traceId);
  t.match(spans.get('loglog read'), { kind: SpanKind.CLIENT, parentSpanContext: { spanId } });
  const served = spans.get('loglog.v1.LogLogService/Append');
  t.equal(served?.kind, SpanKind.SERVER);
  const appends = exporter
    .getFinishedSpans()
    .filter(({ attributes }) => attributes['loglog.offset'] === offset);
  t.equal(appends.length, 1);
  t.equal(served?.parentSpanContext?.spanId, appends[0]?.spanContext().spanId);
});

t.test('a node continues the trace of any gRPC client', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = new Client(cluster.node('n1').address, credentials.createInsecure());
  t.teardown(() => client.close());
  const traceId = '0af7651916cd43dd8448eb211c80319c';
  const metadata = new Metadata();
  metadata.set('traceparent', `00-${traceId}-b7ad6b7169203331-01`);
  const { path, requestSerialize, responseDeserialize } = loglogMethods.status;
  await new Promise((resolve) =>
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, {}, metadata, resolve),
  );
  t.match(spansOf(traceId).get('loglog.v1.LogLogService/Status'), {
    parentSpanContext: { spanId: 'b7ad6b7169203331' },
  });
});

t.test('each call that waits for a connection continues its own trace', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  await (await cluster.client()).append('first');
  const connection = grpcTransportAs({}).open(cluster.node('n1').address);
  t.teardown(() => connection.close());
  const end = () => connection.service.end({ linearizable: false }, new AbortController().signal);
  const requests = ['a', 'b'].map((name) => trace.getTracer('test').startSpan(name));
  await Promise.all(
    requests.map((span) => context.with(trace.setSpan(context.active(), span), end)),
  );
  for (const { traceId, spanId } of requests.map((span) => span.spanContext()))
    t.equal(spansOf(traceId).get('loglog.v1.LogLogService/End')?.parentSpanContext?.spanId, spanId);
});

t.test('each call on a relay stream continues its own trace', async (t) => {
  const { connect, counts } = await serveEcho(t);
  const api = await connect();
  const requests = ['a', 'b', 'c'].map((name) => trace.getTracer('test').startSpan(name));
  await Promise.all(
    requests.map((span) =>
      context.with(trace.setSpan(context.active(), span), () => echo(api, '')),
    ),
  );
  t.equal(counts.grpcCalls, 0);
  for (const { traceId, spanId } of requests.map((span) => span.spanContext()))
    t.match(spansOf(traceId).get('loglog.v1.LogLogService/Relay'), {
      kind: SpanKind.SERVER,
      parentSpanContext: { spanId },
    });
});

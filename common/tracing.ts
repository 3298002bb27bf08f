/** Spans of OpenTelemetry around calls, in applications that use it. */
import type * as OpenTelemetry from '@opentelemetry/api';
import { sharedAcrossCopies } from '../proto/copies.js';

/** Under this name every copy of @opentelemetry/api finds what the application has registered. */
const registered = Symbol.for('opentelemetry.js.api.1');

/** What carries a trace from one process to the next: `traceparent`, for example. */
export type TraceHeaders = Readonly<Record<string, string | string[] | undefined>>;

interface SpanOptions<Result> {
  readonly name: string;
  /** The trace context of a caller in another process. */
  readonly headers?: TraceHeaders;
  readonly attributesOf?: (result: Result) => OpenTelemetry.Attributes;
}

export class Tracing {
  readonly #api: typeof OpenTelemetry;
  readonly #tracer: OpenTelemetry.Tracer;

  constructor(api: typeof OpenTelemetry) {
    this.#api = api;
    this.#tracer = api.trace.getTracer('@loglog/loglog');
  }

  /** Runs a call in a span of its own, which ends with it. */
  span<Result>(options: SpanOptions<Result>, run: () => Promise<Result>): Promise<Result> {
    const { context, propagation, SpanKind, SpanStatusCode } = this.#api;
    const { name, headers, attributesOf } = options;
    const active = context.active();
    const parent = headers === undefined ? active : propagation.extract(active, headers);
    const kind = headers === undefined ? SpanKind.CLIENT : SpanKind.SERVER;
    return this.#tracer.startActiveSpan(name, { kind }, parent, async (span) => {
      try {
        const result = await run();
        if (attributesOf !== undefined) span.setAttributes(attributesOf(result));
        return result;
      } catch (error) {
        span.recordException(error instanceof Error ? error : String(error));
        span.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
        throw error;
      } finally {
        span.end();
      }
    });
  }

  /** For the process that is called within the current span. */
  headers(): Record<string, string> {
    const headers: Record<string, string> = {};
    this.#api.propagation.inject(this.#api.context.active(), headers);
    return headers;
  }
}

const state = sharedAcrossCopies<{ loaded?: Tracing }>('tracing', () => ({}));

/** The tracing of this process, as every part of it has it; undefined without OpenTelemetry. */
export function tracing(): Tracing | undefined {
  return state.loaded;
}

/**
 * Looks whether the application has registered a tracer. Only then is the package loaded, which takes a
 * third as long as gRPC.
 */
export async function loadTracing(): Promise<void> {
  if (state.loaded !== undefined || !(registered in globalThis)) return;
  state.loaded = new Tracing(await import('@opentelemetry/api'));
}

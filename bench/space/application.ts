/** The process under test: `open` of any checkout with default options, driven over IPC. */
import { createCipheriv } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as loglog from '../../index.js';

export type Request =
  | {
      readonly op: 'fill';
      readonly stream: number;
      readonly bytes: number;
      readonly appendBytes: number;
    }
  | { readonly op: 'delete'; readonly stream: number }
  /** Pairs of a stream and its acknowledged length. No other stream may exist. */
  | { readonly op: 'verify'; readonly streams: readonly (readonly [number, number])[] };

export interface Failure {
  readonly code: string;
  readonly message: string;
}

/** The last reply to a request. Request 0 is the call of `open`. */
export interface Outcome {
  readonly failure?: Failure;
  /** What a verification found wrong. */
  readonly problems?: readonly string[];
}

export interface Acknowledgement {
  readonly bytes: number;
  readonly latencyMs: number;
}

export type Reply = { readonly id: number } & (
  Outcome | { readonly acknowledged: Acknowledgement }
);

const [checkout = '', options = '{}'] = process.argv.slice(2);
const reply = (message: Reply): void => void process.send?.(message);
const pathOf = (stream: number): string => `stream-${stream}`;

/** Returns the next bytes of a stream's content, which is incompressible and depends only on its number. */
function contentOf(stream: number): (bytes: number) => Buffer {
  const key = Buffer.alloc(16);
  key.writeDoubleBE(stream);
  const cipher = createCipheriv('aes-128-ctr', key, Buffer.alloc(16));
  return (bytes) => {
    if (zeros.length < bytes) zeros = Buffer.alloc(bytes);
    return cipher.update(zeros.subarray(0, bytes));
  };
}
let zeros = Buffer.alloc(0);

async function perform(streams: loglog.Streams, id: number, request: Request): Promise<Outcome> {
  if (request.op === 'verify') return { problems: await verify(streams, request.streams) };
  const path = pathOf(request.stream);
  if (request.op === 'delete') return streams.delete(path).then(() => ({}));
  await streams.create(path);
  const next = contentOf(request.stream);
  for (let left = request.bytes; left > 0; left -= request.appendBytes) {
    const data = next(Math.min(left, request.appendBytes));
    const startMs = performance.now();
    await streams.append(path, data);
    reply({ id, acknowledged: { bytes: data.length, latencyMs: performance.now() - startMs } });
  }
  return {};
}

/** A stream may be longer than acknowledged, if a kill interrupted its writer. */
async function verify(
  streams: loglog.Streams,
  expected: readonly (readonly [number, number])[],
): Promise<string[]> {
  const problems: string[] = [];
  const existing = new Set<string>();
  for await (const { path } of streams.list()) existing.add(path);
  for (const [stream, acknowledged] of expected) {
    const path = pathOf(stream);
    const next = contentOf(stream);
    let [length, isIntact] = [0, true];
    for await (const { data } of existing.delete(path) ? streams.read(path) : []) {
      isIntact &&= next(data.length).equals(data);
      length += data.length;
    }
    if (!isIntact) problems.push(`${path} has other bytes than were written`);
    if (length < acknowledged) problems.push(`${path} has ${length} of ${acknowledged} bytes`);
  }
  return [...problems, ...[...existing].map((path) => `${path} exists after its deletion`)];
}

function failed(error: unknown): Outcome {
  const { code = 'UNKNOWN', message = String(error) } = Object(error) as Partial<Failure>;
  return { failure: { code, message } };
}

process.on('disconnect', () => process.exit(1));
const { open } = (await import(
  pathToFileURL(join(checkout, 'dist', 'index.js')).href
)) as typeof loglog;
const { streams } = await open(JSON.parse(options) as loglog.OpenOptions);
process.on('message', ({ id, request }: { id: number; request: Request }) => {
  void perform(streams, id, request)
    .catch(failed)
    .then((outcome) => reply({ id, ...outcome }));
});
reply({ id: 0 });

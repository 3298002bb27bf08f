/** What a client sends, as raw HTTP/2: every call of loglog.proto, and changed versions of it. */
import { loglogMethods } from '../../../proto/methods.js';
import type { FrameType } from '../../server/api/raw-http2.js';
import {
  callHeaders,
  dataFrames,
  endHeaders,
  endStream,
  frame,
  frameTypes,
  grpcMessage,
  headerBlock,
  preface,
  reset,
  settings,
  uint32,
} from '../../server/api/raw-http2.js';
import { dataBatch } from '../../support/raw-streams.js';
import type { Dice } from '../../simulation/cluster/dice.js';
import { mutated, noise, packetsOf } from './mutations.js';
import { packageVersion } from '../../../proto/generated.js';

const versions = { min: 1, max: 1 };

interface Call {
  readonly path: string;
  readonly messages: readonly Buffer[];
}

function sample<Request>(
  { path, requestSerialize }: { path: string; requestSerialize: (request: Request) => Buffer },
  ...requests: readonly Request[]
): Call {
  const messages = requests.map((request) => {
    const message = requestSerialize(request); // perhaps in parts, which can only be copied
    const bytes = Buffer.alloc(message.length);
    message.copy(bytes);
    return bytes;
  });
  return { path, messages };
}

const { append, write, stage, read, tail, end, status, transfer, trim, changeMembers } =
  loglogMethods;
const { saveCursor, holdCursor, readCursors, readBase, reclaim, reportState } = loglogMethods;
const batch = dataBatch(1, 'an entry');

const calls: readonly Call[] = [
  sample(append, { entries: [Buffer.from('one'), Buffer.from('two')], key: 'a key' }),
  sample(
    write,
    { type: 'hello', hello: { versions, session: 7, epoch: 0, producer: 'fuzz' } },
    { type: 'message', message: batch },
  ),
  sample(
    stage,
    { type: 'hello', hello: { versions, session: 7 } },
    { type: 'message', message: { epoch: 1, sequence: 1, body: batch.body } },
  ),
  sample(read, { offset: 0, limit: 100, waitMs: 1 }),
  sample(
    tail,
    { type: 'start', request: { offset: 0, limit: 100 } },
    { type: 'credits', pages: 2 },
  ),
  sample(end, { linearizable: true }),
  sample(status, {}),
  sample(transfer, { to: 'n2' }),
  sample(trim, { before: 2 ** 40 }),
  sample(changeMembers, { change: { type: 'voters', voters: ['n1'] } }),
  sample(saveCursor, { name: 'fuzz', offset: 0 }),
  sample(loglogMethods.appendMany, { appends: [{ entries: [batch.body], key: 'a key' }] }),
  sample(reclaim, {}),
  sample(reportState, { machine: 'm', stateBytes: 1, snapshotOffset: 1, beginsSnapshot: true }),
  sample(holdCursor, {
    name: 'fuzz',
    session: 1,
    leaseMs: 1000,
    epoch: 1,
    move: { expect: 0, offset: 1 },
  }),
  sample(readCursors, {}),
  sample(readBase, { position: 0 }),
  sample(loglogMethods.listLogs, { linearizable: true }),
  sample(loglogMethods.takeCut, {}),
  sample(loglogMethods.changeLogs, { change: { type: 'create', name: 'fuzz', nodes: ['n1'] } }),
  sample(loglogMethods.relay, {
    service: 'streams',
    appends: true,
    release: packageVersion,
    payload: batch.body,
  }),
  sample(
    loglogMethods.relayStream,
    { calls: [{ id: 1, service: 'streams', appends: true, payload: batch.body }] },
    { calls: [{ id: 2, service: 'streams', trace: [{ name: 'traceparent', value: '00' }] }] },
    { cancelled: [1, 3] },
  ),
];

/** Without an access file, a valid administrative request would change the cluster under test. */
const dataCalls = calls.filter(({ path }) =>
  [append, read, tail].some((each) => each.path === path),
);

const paths = [
  ...Object.values(loglogMethods).map(({ path }) => path),
  '/loglog.v1.LogLog/Later',
  '',
  '*',
];
const timeouts = ['0n', '1m', '99999999H', '-1S', 'soon'];

/** One connection: `messages` changed requests in valid frames, and then arbitrary frames. */
export function clientPackets(dice: Dice, messages = 0, token = ''): Buffer[] {
  const frames = [preface, settings()];
  let lastStream = -1;
  for (let sent = 0; sent < messages;) {
    lastStream += 2;
    const { path, messages: samples } = dice.pick(calls);
    frames.push(
      frame(
        'headers',
        endHeaders,
        lastStream,
        callHeaders(path, [['authorization', `Bearer ${token}`]]),
      ),
    );
    for (const message of samples) {
      const changed = dice.chance(0.8) ? mutated(message, dice.source) : message;
      frames.push(dataFrames(lastStream, grpcMessage(changed), dice.below(2) * endStream));
      sent += 1;
    }
  }
  for (let i = dice.below(20); i >= 0; i -= 1) {
    const isNew = lastStream < 0 || dice.chance(0.5);
    if (isNew) {
      lastStream += 2;
      frames.push(call(dice, lastStream));
    }
    frames.push(next(dice, dice.chance(0.9) ? lastStream : dice.below(2 ** 31)));
  }
  if (dice.chance(0.1)) frames.push(noise(dice, 1000));
  return packetsOf(dice, frames);
}

function call(dice: Dice, stream: number): Buffer {
  const more: [string, string][] = [];
  if (dice.chance(0.2)) more.push(['grpc-timeout', dice.pick(timeouts)]);
  if (dice.chance(0.05)) more.push(['x-long', 'x'.repeat(dice.below(16_000))]);
  if (dice.chance(0.05)) more.push(['content-type', 'text/plain']);
  const flags = dice.pick([endHeaders, endHeaders, endHeaders, endHeaders | endStream, 0]);
  return frame('headers', flags, stream, callHeaders(dice.pick(paths), more));
}

/** One more frame, or several, on a stream that may have ended. */
function next(dice: Dice, stream: number): Buffer {
  const end = dice.chance(0.4) ? endStream : 0;
  const request = dice.pick([...dice.pick(dataCalls).messages, noise(dice, 100)]);
  const kinds = [
    () => dataFrames(stream, grpcMessage(request), end),
    () => dataFrames(stream, grpcMessage(request), end),
    () => dataFrames(stream, grpcMessage(request, dice.below(2 ** 32)), end),
    () => dataFrames(stream, grpcMessage(request).subarray(0, dice.below(20)), end),
    () => dataFrames(stream, noise(dice, 30_000), end),
    () => reset(stream, dice.below(14)),
    () => reset(stream),
    // Trailers, with or without an end.
    () => frame('headers', endHeaders | end, stream, headerBlock([['grpc-status', '0']])),
    () => frame('goAway', 0, 0, Buffer.concat([uint32(stream), uint32(dice.below(14))])),
    () => settings([dice.below(8), dice.pick([0, 1, 2 ** 14, 2 ** 31 - 1, 2 ** 32 - 1])]),
    () => repeat(dice.below(2000), settings()),
    () => repeat(dice.below(2000), frame('ping', 0, 0, Buffer.alloc(8))),
    () => frame('windowUpdate', 0, dice.pick([0, stream]), uint32(dice.below(2 ** 31))),
    () => frame('priority', 0, stream, Buffer.concat([uint32(stream), Buffer.alloc(1)])),
    () => frame('continuation', endHeaders, stream, noise(dice, 100)),
    () => repeat(20, frame('continuation', 0, stream, Buffer.alloc(16_000, 1))),
    () => anyFrame(dice, stream),
    () => mutated(anyFrame(dice, stream), dice.source),
  ];
  return dice.pick(kinds)();
}

function anyFrame(dice: Dice, stream: number): Buffer {
  const type = dice.pick(Object.keys(frameTypes) as FrameType[]);
  return frame(type, dice.below(256), dice.pick([0, stream]), noise(dice, 50));
}

function repeat(count: number, bytes: Buffer): Buffer {
  return Buffer.concat(Array.from({ length: count }, () => bytes));
}

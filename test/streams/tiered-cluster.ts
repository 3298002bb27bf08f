/** Tiered gateways on a simulated cluster with an archive, and an untiered model that follows the same log. */
import assert from 'node:assert/strict';
import { quiet } from '../../common/logger.js';
import type { NodeOptions } from '../../index.js';
import { CommandCodec } from '../../machine/command.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import type { Entry } from '../../proto/entries.js';
import type { StreamData } from '../../streams/state/chunks.js';
import { extentIn } from '../../streams/state/extents.js';
import type { Gateway } from '../../streams/service/gateway.js';
import { openGateway } from '../../streams/service/open-gateway.js';
import { applyCommand } from '../../streams/state/apply.js';
import { decodeCommand, encodeCommand } from '../../streams/state/stream-command.js';
import { readPage } from '../../streams/state/stream-page.js';
import type { StreamRecord } from '../../streams/state/stream-record.js';
import { padded } from '../../streams/state/stream-record.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { machineArchive } from '../support/machine-log.js';

export const archive = 's3://bucket/streams';
const segmentBytes = 64 * 1024;

export const settings = {
  longPollMs: 500,
  catchUpBytesMax: Infinity,
  authorize: () => true,
  logger: quiet,
  hotBytes: 1,
};

export async function tieredCluster(seed: number, options: Partial<NodeOptions> = {}) {
  const node = {
    archive,
    archiveIntervalMs: 1000,
    segmentBytesMax: segmentBytes,
    retainBytes: segmentBytes,
    ...options,
  };
  const cluster = await SimulatedCluster.start({ seed, node, archiveDeleteDelayMs: 1000 });
  const processes = new Map<string, { name: string; clock: ProcessClock; disk: MemoryStateDisk }>();
  const failures: unknown[] = [];
  let count = 0;
  /** Kills the previous process of this replica, and keeps its disk. */
  const open = async (replica: string, hotBytes = 1) => {
    const before = processes.get(replica);
    before?.clock.end();
    if (before !== undefined) cluster.clients.leaveClient(before.name);
    count += 1;
    const name = `${replica} ${count}`;
    const clock = new ProcessClock(cluster.clock, 0);
    const disk = new MemoryStateDisk(clock, before?.disk);
    processes.set(replica, { name, clock, disk });
    const machine = {
      store: () => KeyValueStore.open(disk),
      snapshotBytes: segmentBytes,
      compareIntervalMs: 5000,
    };
    const gateway = await run(
      openGateway(cluster.client(name, clock), { ...settings, hotBytes }, machine),
    );
    gateway.parts.machine
      .on('stopped', (why) => failures.push(why))
      .on('diverged', (why) => failures.push(why));
    return gateway;
  };
  const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
  return {
    cluster,
    bucket: cluster.objectStore(machineArchive(archive)),
    admin: cluster.client('admin'),
    open,
    run,
    failures,
  };
}

/** Small pages, so that they show where appends end. */
export function pagesOf(data: StreamData, stream: StreamRecord): string[] {
  const pages: string[] = [];
  for (let position = stream.start; position < stream.tail;) {
    const { bytes, next } = readPage(data, stream, position, 100);
    assert.ok(next > position, `no data at ${position}`);
    pages.push(bytes.toString());
    position = next;
  }
  return pages;
}

/** The visible streams. */
function streamsIn(store: StreamData): [string, StreamRecord][] {
  const keys = store.index.slice('stream/', 0, store.index.count('stream/', 'stream0'));
  return keys.flatMap((key): [string, StreamRecord][] => {
    const stream = store.get<StreamRecord>(key);
    return stream?.isGone === false ? [[key, stream]] : [];
  });
}

export function contentOf(data: StreamData) {
  return streamsIn(data).map(([key, stream]) => [key, stream.start, pagesOf(data, stream)]);
}

export function extentsIn({ store }: Pick<Gateway, 'store'>) {
  return [...store.entries({ prefix: 'data/' })].flatMap(([, value]) =>
    Buffer.isBuffer(value) ? (extentIn(value) ?? []) : [],
  );
}

/** Replays the log with and without tiering, and returns the untiered store. Throws if any reply differs. */
export async function replay(entries: readonly Entry[], logId: string): Promise<KeyValueStore> {
  const [tiered, plain] = [await KeyValueStore.open(null), await KeyValueStore.open(null)];
  const codec = new CommandCodec('streams');
  let version = 1;
  for (const { data, offset, time } of entries) {
    const sent = codec.decode(data);
    if (sent?.kind === 'upgrade') version = Math.max(version, Number(sent.data));
    if (sent?.kind !== 'command') continue;
    const apply = (store: KeyValueStore, command: Buffer) =>
      store.transact(() =>
        applyCommand({ command, offset, time, store, version, logId, session: sent.session }),
      ).reply;
    const reply = apply(tiered, sent.data);
    const { command, bytes } = decodeCommand(sent.data);
    if (!('path' in command)) continue;
    if (reply.needsPosition) {
      apply(plain, encodeCommand({ op: 'touch', path: command.path, isRead: false }, bytes));
      continue;
    }
    const expected = apply(
      plain,
      encodeCommand(Object.assign(command, { resolved: undefined }), bytes),
    );
    assert.deepEqual(
      [reply.code, { ...reply.stream, packed: 0, packedTail: 0, packedCheck: 0 }],
      [expected.code, { ...expected.stream, packed: 0, packedTail: 0, packedCheck: 0 }],
    );
  }
  const counts = new Map<string, number>();
  for (const { pack } of extentsIn({ store: tiered })) {
    counts.set(`pack/${padded(pack)}`, (counts.get(`pack/${padded(pack)}`) ?? 0) + 1);
  }
  assert.deepEqual(new Map(tiered.entries({ prefix: 'pack/' })), counts);
  return plain;
}

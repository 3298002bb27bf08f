/** How a node fits the memory limit of its container. `npm run bench -- soak --limit` runs under a real one. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { nodeFindings } from '../../client/checks/node-checks.js';
import { quiet } from '../../common/logger.js';
import { budgetBytes, memoryLimitOf } from '../../common/memory-limit.js';
import { systemClock } from '../../common/system.js';
import { startNode } from '../../embed/start-node.js';
import { youngGenerationMibFor } from '../../embed/thread/worker-thread.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { temporaryDirectory } from '../support/temporary.js';

const MiB = 2 ** 20;

t.test('every way of reporting no limit is recognized', async (t) => {
  for (const none of [undefined, 0, 9223372036854771712, 2 ** 64])
    t.equal(memoryLimitOf(none), undefined, String(none));
  t.equal(memoryLimitOf(256 * MiB), 256 * MiB);
});

t.test('budgets shrink only below 768 MiB', async (t) => {
  const limits = [64, 256, 320, 512, 768, 4096, undefined].map((mib) => mib && mib * MiB);
  t.same(
    limits.map((limit) => budgetBytes(1000, limit)),
    [200, 200, 200, 543, 1000, 1000, 1000],
  );
  t.same(limits.map(youngGenerationMibFor), [6, 6, 6, 24, 24, 24, 24]);
});

t.test('a small limit shrinks the cache of a store, but not its content', async (t) => {
  const keys = Array.from({ length: 1000 }, (_, at) => `key/${at}`);
  const diskReads = async (limitBytes?: number): Promise<number> => {
    const disk = new MemoryStateDisk(systemClock);
    const store = await KeyValueStore.open(disk, 2 * MiB, limitBytes);
    for (const key of keys) {
      store.transact(() => store.set(key, key.padEnd(1000)));
      await store.advance(store.applied + 1);
    }
    await store.flush();
    const reads = t.capture(disk, 'read', disk.read.bind(disk));
    t.ok(keys.every((key) => store.get(key) === key.padEnd(1000)));
    return reads().length;
  };
  t.equal(await diskReads(), 0);
  t.ok((await diskReads(256 * MiB)) > keys.length / 2);
});

t.test('on a full disk, a store applies as many commands under any limit', async (t) => {
  const appliedCommands = async (limitBytes?: number): Promise<number> => {
    const disk = new MemoryStateDisk(systemClock);
    disk.write = () => Promise.reject(Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }));
    const store = await KeyValueStore.open(disk, undefined, limitBytes);
    while (store.blockedBy === undefined) {
      store.transact(() => store.set(`key/${store.applied}`, Buffer.alloc(MiB)));
      await store.advance(store.applied + 1)?.catch(() => undefined);
      await store.flush().catch(() => undefined);
    }
    return store.applied;
  };
  t.same([await appliedCommands(), await appliedCommands(256 * MiB)], [32, 32]);
});

for (const [mib, text] of [
  [
    256,
    'n1 has a memory limit of 256 MiB, and may be killed under load; raise it to at least 320 MiB',
  ],
  [320, undefined],
] as const) {
  t.test(`a limit of ${mib} MiB is ${text ? '' : 'not '}reported as too low`, async (t) => {
    const warnings: object[] = [];
    const warn = (fields: object, message: string): void => {
      if (message === 'the memory limit is too low') warnings.push(fields);
    };
    const options = { id: 'n1', clusterName: 'test', directory: await temporaryDirectory(t) };
    const memoryLimitBytes = mib * MiB;
    await using node = await startNode(
      { ...options, logger: { ...quiet, warn } },
      { memoryLimitBytes },
    );
    await using client = node.client();
    t.equal(client.environment.memoryLimitBytes, memoryLimitBytes, 'its machines get the limit');
    t.same(warnings, text ? [{ reason: text }] : []);
    const { nodes } = await client.status();
    t.match(nodes, [{ resources: { memoryLimitBytes } }]);
    const findings = nodes.flatMap((each) => nodeFindings(each, 0));
    t.same(
      findings.filter(({ kind }) => kind === 'lowMemoryLimit').map((finding) => finding.text),
      text ? [text] : [],
    );
  });
}

t.test(
  "a node's thread frees old buffers in a small container, and leaves no flag set",
  async (t) => {
    const module = new URL('../../common/dead-buffers.js', import.meta.url).href;
    // Buffers seem to grow by 16 MiB. Only a major collection clears a WeakRef.
    const run = async (limitBytes: number | undefined): Promise<string> => {
      const program = `
      import { syncBuiltinESMExports } from 'node:module';
      import { setImmediate as nextTurn } from 'node:timers/promises';
      import v8 from 'node:v8';
      import { runInNewContext } from 'node:vm';
      import { limitDeadBuffers } from '${module}';
      let bytes = 0;
      v8.getHeapStatistics = () => ({ external_memory: bytes, used_heap_size: 0 });
      syncBuiltinESMExports();
      let step = () => {};
      globalThis.setTimeout = (run) => ((step = run), { unref() {} });
      const reference = new WeakRef({});
      await nextTurn();
      limitDeadBuffers(${limitBytes});
      step();
      bytes = ${16 * MiB};
      step();
      console.log(reference.deref() ? 'kept' : 'freed', runInNewContext('typeof gc'));`;
      const args = ['--input-type=module', '--eval', program];
      return (await promisify(execFile)(process.execPath, args, { env: {} })).stdout.trim();
    };
    t.equal(await run(256 * MiB), 'freed undefined');
    t.equal(await run(undefined), 'kept undefined');
  },
);

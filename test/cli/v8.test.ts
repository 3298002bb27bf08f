import { spawnSync } from 'node:child_process';
import t from 'tap';
import { buffersFit, heapFits, youngGrowthFlag } from '../../cli/shared/garbage.js';
import { v8Flags, warmthFlags } from '../../cli/shared/v8.js';

t.test('this Node.js knows every flag that it is given', async (t) => {
  const flags = [
    ...v8Flags(process.versions.v8),
    ...warmthFlags(process.versions.v8),
    youngGrowthFlag(false),
  ];
  const { status, stderr } = spawnSync(process.execPath, [...flags, '--eval', '']);
  t.equal(stderr.toString(), '');
  t.equal(status, 0);
});

t.test('flags follow the version of V8', async (t) => {
  const ofVersion = (version: string) => v8Flags(version).join(' ');
  t.match(ofVersion('11.3.244.8-node.38'), /interrupt-budget/, 'Node.js 20');
  t.match(ofVersion('12.4.254.21-node.57'), /^\S+percent=1000 --invocation-count/, 'Node.js 22');
  t.match(ofVersion('13.6.233.17-node.53'), /external-memory.* --invocation-count/, 'Node.js 24');
});

t.test('the heap may grow tenfold unless the container is small', async (t) => {
  const growth = (mib?: number) => v8Flags(process.versions.v8, mib && mib * 2 ** 20)[0];
  t.same(
    [320, 512, 768, undefined].map(growth),
    [40, 109, 1000, 1000].map((percent) => `--heap-growing-percent=${percent}`),
  );
});

t.test('the young generation of a node stays at 32 MiB unless its size is given', async (t) => {
  const module = new URL('../../cli/shared/garbage.js', import.meta.url).href;
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { limitGarbage } from '${module}';
    limitGarbage();
    const kept = [];
    for (let round = 0; round < 45; round += 1) {
      kept[round % 8] = Array.from({ length: 1000 }, () => Array(1000).fill(0.5));
      await sleep(26);
    }
    console.log(getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size);`;
  const youngBytes = (...flags: string[]) => {
    const args = [...flags, '--input-type=module', '--eval', program];
    return Number.parseInt(spawnSync(process.execPath, args, { env: {} }).stdout.toString(), 10);
  };
  t.ok(youngBytes() < 64 * 2 ** 20);
  t.ok(youngBytes('--min-semi-space-size=32', '--max-semi-space-size=64') >= 64 * 2 ** 20);
});

t.test('the larger a process is, the less garbage its heap may keep', async (t) => {
  const fits = (heap: number, live: number, resident: number) =>
    heapFits(heap * 2 ** 20, live * 2 ** 20, () => resident * 2 ** 20);
  t.ok(fits(120, 30, 500), 'a small heap');
  t.ok(fits(200, 30, 300), 'a small process');
  t.notOk(fits(200, 30, 330));
  t.ok(fits(200, 150, 400), 'many calls');
  t.notOk(fits(200, 150, 420), 'many calls, or what is left of them, near the limit');
  t.ok(fits(160, 150, 420), 'a collection would gain little');
  t.ok(fits(1900, 1000, 3000), 'a large state');
  t.notOk(fits(2000, 1000, 3000));
});

t.test('a large process with a small heap keeps fewer dead buffers', async (t) => {
  const fit = (buffers: number, used: number, heap: number, resident: number) =>
    buffersFit(
      buffers * 2 ** 20,
      { usedBytes: used * 2 ** 20, liveHeapBytes: heap * 2 ** 20 },
      () => resident * 2 ** 20,
    );
  t.ok(fit(90, 10, 30, 500), 'few buffers');
  t.ok(fit(150, 70, 30, 300), 'a small process');
  t.notOk(fit(150, 70, 30, 330));
  t.notOk(fit(170, 70, 30, 300));
  t.ok(fit(170, 160, 30, 500), 'a collection would gain little');
  t.ok(fit(150, 70, 1000, 3000), 'a large state is slow to collect');
});

t.test('a node frees the old generation after a burst', async (t) => {
  const module = new URL('../../cli/shared/garbage.js', import.meta.url).href;
  // The heap seems to shrink from 100 to 10 MiB in a large process. Only a major collection clears a WeakRef.
  const program = `
    import { syncBuiltinESMExports } from 'node:module';
    import { setTimeout as sleep } from 'node:timers/promises';
    import v8 from 'node:v8';
    import { limitGarbage } from '${module}';
    let calls = 0;
    v8.getHeapStatistics = () => ({ external_memory: 0, used_heap_size: (calls++ < 9 ? 100 : 10) * 2 ** 20 });
    syncBuiltinESMExports();
    process.memoryUsage.rss = () => 2 ** 30;
    let old = {};
    const reference = new WeakRef(old);
    await sleep(1);
    gc();
    gc();
    old = undefined;
    limitGarbage();
    while (calls < 18) await sleep(10);
    console.log(reference.deref() === undefined ? 'freed' : 'kept');`;
  const args = ['--expose-gc', '--input-type=module', '--eval', program];
  t.equal(spawnSync(process.execPath, args, { env: {} }).stdout.toString(), 'freed\n');
});

t.test('a node frees short-lived buffers long before a major collection is due', async (t) => {
  const module = new URL('../../cli/shared/garbage.js', import.meta.url).href;
  const program = `
    import { setTimeout as sleep } from 'node:timers/promises';
    import { getHeapStatistics } from 'node:v8';
    import { limitGarbage } from '${module}';
    limitGarbage();
    let peak = 0;
    for (let round = 0; round < 30; round += 1) {
      Buffer.allocUnsafeSlow(4 * 2 ** 20);
      peak = Math.max(peak, getHeapStatistics().external_memory);
      await sleep(26);
    }
    console.log(String(peak));`;
  const flags = [
    '--single-threaded-gc',
    '--min-semi-space-size=16',
    '--initial-old-space-size=512',
  ];
  const args = [
    ...v8Flags(process.versions.v8),
    ...flags,
    '--input-type=module',
    '--eval',
    program,
  ];
  const peak = Number.parseInt(
    spawnSync(process.execPath, args, { env: {} }).stdout.toString(),
    10,
  );
  t.ok(peak < 56 * 2 ** 20, `buffers peaked at ${peak} bytes`);
});

t.test('an idle node checks less often, until its buffers grow', async (t) => {
  const module = new URL('../../cli/shared/garbage.js', import.meta.url).href;
  const program = `
    import { syncBuiltinESMExports } from 'node:module';
    import v8 from 'node:v8';
    import { limitGarbage } from '${module}';
    let bytes = 0;
    v8.getHeapStatistics = () => ({ external_memory: bytes, used_heap_size: 0 });
    syncBuiltinESMExports();
    let timer;
    globalThis.setTimeout = (step, delayMs) => (timer = { step, delayMs, unref() {} });
    limitGarbage();
    for (let i = 0; i < 20; i += 1) timer.step();
    const idleMs = timer.delayMs;
    bytes = 2 ** 20;
    timer.step();
    process.stdout.write([idleMs, timer.delayMs].join());`;
  const args = ['--input-type=module', '--eval', program];
  t.equal(spawnSync(process.execPath, args, { env: {} }).stdout.toString(), '200,25');
});

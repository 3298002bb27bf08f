import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { measureFailover } from '../../../bench/scale/failover.js';
import { measureMemory } from '../../../bench/scale/memory.js';
import { measureReaders } from '../../../bench/scale/scale-readers.js';
import { measureSegments } from '../../../bench/scale/segments.js';
import { measureSizes } from '../../../bench/scale/sizes.js';
import { measureThread } from '../../../bench/scale/thread.js';
import { sized } from '../../support/sizes.js';

/** Long enough for some entries, one after the other, on a disk that is busy with other tests. */
const small = {
  seconds: sized(2, 4),
  turnSeconds: sized(2, 4),
  segments: 20,
  counts: [3, 5],
  waiters: 10,
  kills: 1,
  totalBytes: 2 ** 20,
};

const others = [measureSizes, measureReaders, measureFailover, measureMemory, measureThread];

for (const measure of [measureSegments, ...sized([], others)]) {
  t.test(`${measure.name} says what it was asked for, and leaves nothing behind`, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'loglog-scale-'));
    t.teardown(() => rmSync(directory, { recursive: true, force: true }));
    const rows = await measure({ ...small, directory });
    t.ok(rows.length >= ([measureFailover, measureMemory].includes(measure) ? 1 : 2));
    for (const [what, result] of rows) {
      t.match(result, /\d/, what);
      t.notMatch(result, /NaN|Infinity/, what);
    }
  });
}

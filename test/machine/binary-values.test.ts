/** Binary values have two forms in memory, depending on their size and on whether the store has a disk. */
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { encodeRecord } from '../../machine/store/state-records.js';

const values = [0, 1, 128, 129, 256, 4096, 4097].map((length, index): [string, Buffer] => [
  `key ${index}`,
  Buffer.from(Array.from({ length }, (_, at) => 255 - (at % 256))),
]);

const views = {
  Buffer: (bytes: Buffer) => Buffer.from(bytes),
  Uint8Array: (bytes: Buffer) => Uint8Array.of(7, ...bytes, 7).subarray(1, -1),
};

for (const [name, viewOf] of Object.entries(views)) {
  t.test(`a ${name} is copied, and is the same in memory, a snapshot and on disk`, async (t) => {
    const directory = t.testdir();
    for (const disk of [null, await LevelDisk.open(directory, 'test')]) {
      const store = await KeyValueStore.open(disk);
      for (const [key, bytes] of values) {
        const given = viewOf(bytes);
        store.transact(() => store.set(key, given));
        given.fill(0);
        store.get<Buffer>(key)?.fill(1);
      }
      await store.advance(1);
      t.strictSame([...store.entries()], values);
      t.strictSame(
        [...store.copy()],
        values.map(([key, bytes]) => encodeRecord(key, bytes)),
      );
      await store.close();
    }
    const reopened = await KeyValueStore.open(await LevelDisk.open(directory, 'test'));
    t.strictSame([...reopened.entries()], values);
    await reopened.close();
  });
}

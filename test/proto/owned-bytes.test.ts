import t from 'tap';
import {
  markExclusive,
  ownedCopy,
  releasableCopy,
  release,
  releaseExclusive,
} from '../../proto/owned-bytes.js';

t.test('release frees only a large buffer that owns its memory', async (t) => {
  const large = ownedCopy(Buffer.alloc(100_000, 1));
  const small = ownedCopy(Buffer.alloc(100, 1));
  const pooled = Buffer.from('pooled');
  for (const bytes of [large.subarray(1), large.subarray(0, 99_999), small, pooled]) release(bytes);
  t.same([large.length, small.length, pooled.toString()], [100_000, 100, 'pooled']);
  release(large);
  release(large);
  t.equal(large.length, 'transfer' in ArrayBuffer.prototype ? 0 : 100_000);
});

t.test('a releasable copy has the content, and a large one owns its memory', async (t) => {
  for (const length of [0, 100, 16_383, 16_384, 40_000]) {
    for (const content of ['é'.repeat(length), new Uint8Array(length).fill(7)]) {
      const copy = releasableCopy(content);
      t.ok(copy.equals(Buffer.from(content)));
      if (length >= 16_384) t.equal(copy.buffer.byteLength, copy.length);
      release(copy);
      t.equal(content.length, length);
    }
  }
});

t.test('releaseExclusive frees only what was marked as a whole', async (t) => {
  const large = () => ownedCopy(Buffer.alloc(100_000, 1));
  const [marked, unmarked, shared] = [markExclusive(large()), large(), large()];
  markExclusive(shared.subarray(1));
  for (const bytes of [marked, unmarked, shared]) releaseExclusive(bytes.subarray(5, 10));
  t.same([unmarked.length, shared.length], [100_000, 100_000]);
  t.equal(marked.length, 'transfer' in ArrayBuffer.prototype ? 0 : 100_000);
});

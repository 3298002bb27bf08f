import t from 'tap';
import { markExclusive, ownedCopy, release, releaseExclusive } from '../../proto/owned-bytes.js';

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

t.test('releaseExclusive frees only what was marked as a whole', async (t) => {
  const large = () => ownedCopy(Buffer.alloc(100_000, 1));
  const [marked, unmarked, shared] = [markExclusive(large()), large(), large()];
  markExclusive(shared.subarray(1));
  for (const bytes of [marked, unmarked, shared]) releaseExclusive(bytes.subarray(5, 10));
  t.same([unmarked.length, shared.length], [100_000, 100_000]);
  t.equal(marked.length, 'transfer' in ArrayBuffer.prototype ? 0 : 100_000);
});

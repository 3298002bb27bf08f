/** The behaviour that all object stores share. */
import type { Test } from 'tap';
import { checkAccess } from '../../../server/archive/check-access.js';
import type { ObjectStore } from '../../../server/archive/object-store.js';
import { seededRandom } from '../../../testing/seeded-random.js';

/** `store` must be empty. */
export async function testContract(t: Test, store: ObjectStore): Promise<void> {
  const names = async (prefix: string): Promise<string[]> =>
    (await store.list(prefix)).map(({ name, size }) => `${name} ${size}`);
  const range = async (position: number, length: number): Promise<string> =>
    String(await store.get('a/log/1', { position, length }));
  t.same(await names(''), []);
  t.equal(await store.get('a/log/1'), undefined);
  await store.put('a/log/1', [Buffer.from('a longer, older version')]);
  await store.put('a/log/1', [Buffer.from('hello '), Buffer.alloc(0), Buffer.from('world')]);
  await store.put('a/empty', []);
  await store.copy('a/log/1', 'a-b/copy');
  t.equal(String(await store.get('a-b/copy')), 'hello world');
  t.equal(String(await store.get('a/empty')), '');
  t.same([await range(4, 3), await range(6, 100), await range(20, 1)], ['o w', 'world', '']);
  const into = Buffer.alloc(8, '.');
  t.equal(String(await store.get('a/log/1', { position: 6, length: 7, into })), 'world');
  t.equal(String(into), 'world...');
  t.same(await names(''), ['a-b/copy 11', 'a/empty 0', 'a/log/1 11']);
  t.same(await names('a/'), ['a/empty 0', 'a/log/1 11']);
  t.same(await names('a/l'), ['a/log/1 11']);
  await t.rejects(store.copy('missing', 'b'), { code: 'DATA_CORRUPT', message: /is missing/ });
  await t.rejects(store.put('b', [], AbortSignal.abort()), { code: 'CANCELLED' });
  for (const name of ['a/log/1', 'a/log/1', 'a/empty', 'no/such']) await store.delete(name);
  await checkAccess(store, seededRandom(1));
  t.same(await names(''), ['a-b/copy 11']);
}

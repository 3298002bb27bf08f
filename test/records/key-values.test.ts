/** Values of keys that JSON would store only in part. */
import { runInNewContext } from 'node:vm';
import { createKeyvStore } from '../../records/keys/stores/index.js';
import { KeySpace } from '../../records/keys/stores/key-space.js';
import { Sessions } from '../../records/keys/stores/sessions.js';
import { simulated } from './simulated.js';

const roles = { roles: new Set(['admin']) } as never;

simulated('a value that would lose a part is rejected, and changes nothing', async (t, jobs) => {
  const records = jobs.outside();
  const { keys } = records;
  const keyv = await createKeyvStore(records);
  const refusal = { code: 'INVALID_ARGUMENT', message: /^value\.roles has the type Set/ };
  await keys.set('a', 1);
  await t.rejects(keys.set('a', roles), refusal);
  await t.rejects(
    keys.update('a', () => roles),
    refusal,
  );
  await t.rejects(keyv.set('a', roles), refusal);
  t.same([(await keys.get('a'))?.value, await keyv.get('a')], [1, undefined]);

  const parts = {
    Map: new Map(),
    Promise: Promise.resolve(),
    Function() {},
    Symbol: Symbol('s'),
    Error: new Error('e'),
    Uint8Array: new Uint8Array(1),
  };
  for (const [type, part] of Object.entries(parts))
    await t.rejects(keys.set('c', { a: [0, { part }] } as never), {
      message: `value.a[1].part has the type ${type},`,
    });
  const inheriting: unknown = Object.create({ method() {} });
  await keys.set('d', [new Date(0), undefined, null, inheriting, Object.create(null)] as never);
  t.strictSame((await keys.get('d'))?.value, ['1970-01-01T00:00:00.000Z', null, null, {}, {}]);
});

simulated('a number or date that would become null is rejected with its path', async (t, jobs) => {
  const { keys } = jobs.outside();
  await keys.set('a', 1);
  const deep = Array.from({ length: 150 }).reduce((inner) => [inner], NaN);
  for (const [cents, problem] of [
    [NaN, ' is NaN'],
    [[null, -Infinity], '[1] is -Infinity'],
    [Object(Infinity), ' is Infinity'],
    [new Date('soon'), ' is an invalid date'],
    [runInNewContext('new Date(NaN)'), ' is an invalid date'],
    [{ toJSON: () => null, valueOf: () => NaN }, ' is an invalid date'],
    [{ toJSON: () => NaN }, ' is NaN'],
    [{ toJSON: () => ({ net: NaN }) }, '.net is NaN'],
    [deep, `${'[0]'.repeat(150)} is NaN`],
  ]) {
    const refusal = { code: 'INVALID_ARGUMENT', message: `value.cents${problem},` };
    await t.rejects(keys.set('a', { cents }), refusal);
    await t.rejects(
      keys.update('a', () => ({ cents })),
      refusal,
    );
  }
  t.equal((await keys.get('a'))?.value, 1);
  const masked = { ratio: NaN, toJSON: () => 'unknown' };
  await keys.set('a', [null, 'null', masked, { toJSON: () => null }]);
  t.strictSame((await keys.get('a'))?.value, [null, 'null', 'unknown', null]);
});

simulated('the Keyv store keeps NaN as null', async (t, jobs) => {
  const keyv = await createKeyvStore(jobs.outside());
  await keyv.set('a', { cents: NaN });
  t.strictSame(await keyv.get('a'), { cents: null });
});

simulated('the session store follows the rules of JSON', async (t, jobs) => {
  const space = new KeySpace(jobs.outside().keys, 's/');
  const sessions = new Sessions(space, jobs.admin.environment.clock, 60_000);
  await sessions.set('a', roles);
  t.strictSame(await sessions.get('a'), { roles: {} });
  await sessions.set('a', { cents: NaN, at: new Date(NaN) } as never);
  t.strictSame(await sessions.get('a'), { cents: null, at: null });
});

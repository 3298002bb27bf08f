/** Values of keys that JSON would store only in part. */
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

simulated('the session store follows the rules of JSON', async (t, jobs) => {
  const space = new KeySpace(jobs.outside().keys, 's/');
  const sessions = new Sessions(space, jobs.admin.environment.clock, 60_000);
  await sessions.set('a', roles);
  t.strictSame(await sessions.get('a'), { roles: {} });
});

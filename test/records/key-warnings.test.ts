/** Values of keys that JSON stores only in part. */
import { quiet } from '../../common/logger.js';
import type { Records } from '../../records/open-records.js';
import { openRecords } from '../../records/open-records.js';
import { createKeyvStore } from '../../records/keys/stores/index.js';
import { KeySpace } from '../../records/keys/stores/key-space.js';
import { Sessions } from '../../records/keys/stores/sessions.js';
import { simulated } from './simulated.js';

simulated('a value that loses a part is stored, with one warning', async (t, jobs) => {
  const warningsOf = async (write: (records: Records) => Promise<unknown>): Promise<object[]> => {
    const warnings: object[] = [];
    const logger = { ...quiet, warn: (fields: object) => void warnings.push(fields) };
    const records = openRecords(jobs.admin, logger, { host: 'host', pid: 1, program: 'test' });
    await write(records).then(() => write(records));
    await records.close();
    return warnings;
  };
  const value = { roles: new Set(['admin']) } as never;
  const writes: Record<string, (records: Records) => Promise<unknown>> = {
    'keys.set': ({ keys }) => keys.set('a', value),
    'keys.update': ({ keys }) => keys.update('b', () => value),
    'the Keyv store': async (records) => (await createKeyvStore(records)).set('a', value),
    'the session store': ({ keys }) =>
      new Sessions(new KeySpace(keys, 's/'), jobs.admin.environment.clock, 1000).set('a', value),
  };
  for (const [call, write] of Object.entries(writes))
    t.same(await warningsOf(write), [{ call, path: 'value.roles', type: 'Set' }]);
  t.same((await jobs.outside().keys.get('a'))?.value, { roles: {} });

  const parts = {
    Map: new Map(),
    Promise: Promise.resolve(),
    Function() {},
    Symbol: Symbol('s'),
    Error: new Error('e'),
    Uint8Array: new Uint8Array(1),
  };
  for (const [type, part] of Object.entries(parts)) {
    const warnings = await warningsOf(({ keys }) => keys.set('c', { a: [0, { part }] } as never));
    t.same(warnings, [{ call: 'keys.set', path: 'value.a[1].part', type }]);
  }
  const inheriting: unknown = Object.create({ method() {} });
  for (const whole of [
    new Uint8Array(1),
    [new Date(0), undefined, null, inheriting, Object.create(null)],
  ])
    t.same(await warningsOf(({ keys }) => keys.set('d', whole as never)), []);
});

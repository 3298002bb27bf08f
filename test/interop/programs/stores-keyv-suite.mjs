// Keyv's own tests for storage adapters, which Vitest runs.
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { open } from '@loglog/loglog';
import { createKeyvStore } from '@loglog/loglog/stores';
import { Keyv } from 'keyv';
import * as vitest from 'vitest';

const loglog = await open({ temporary: true });
vitest.afterAll(() => loglog.close());

// The suite creates its stores synchronously.
const stores = await Promise.all(Array.from({ length: 1000 }, () => createKeyvStore(loglog)));
vitest.describe('adapter', () => keyvTestSuite(vitest, Keyv, () => stores.pop()));

/** One test gives a store to two instances with different namespaces, which we refuse. stores-libraries.mjs uses two stores. */
function it(name, body, ...rest) {
  if (name !== "iterator() doesn't yield values from other namespaces")
    return vitest.it(name, body, ...rest);
  return vitest.it('a store refuses a second namespace', (context) =>
    vitest.expect(body(context)).rejects.toThrow('call createKeyvStore once for each instance'),
  );
}
vitest.describe('iterator', () => keyvIteratorTests({ ...vitest, it }, Keyv, () => stores.pop()));

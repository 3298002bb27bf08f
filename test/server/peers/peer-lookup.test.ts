import type { LookupOptions } from 'node:dns';
import { ADDRCONFIG } from 'node:dns';
import dns from 'node:dns/promises';
import t from 'tap';
import { startPair } from './peer-fixture.js';

const skip = process.platform === 'win32' && 'Node.js passes no hints on Windows';

t.test('a peer is resolved only in the address families of this host', { skip }, async (t) => {
  const seen = new Set<number | undefined>();
  t.capture(dns, 'lookup', (_host: string, { hints }: LookupOptions) => {
    seen.add(hints);
    return Promise.resolve([{ address: '127.0.0.1', family: 4 }]);
  });
  await startPair(t, (_from, _to, address) => address.replace('127.0.0.1', 'localhost'));
  t.strictSame([...seen], [ADDRCONFIG]);
});

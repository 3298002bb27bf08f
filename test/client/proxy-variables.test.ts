import t from 'tap';
import type { Variables } from '../../client/transport/proxy-variables.js';
import { chooseProxy } from '../../client/transport/proxy-variables.js';
import { fc } from '../support/seeds.js';

const node = { host: 'app1.internal', port: 7609 };

t.test('each kind of connection reads its own variables', async (t) => {
  const rows: readonly (readonly [Variables, plain?: string | undefined, secure?: string])[] = [
    [{}],
    [{ http_proxy: 'http://a:1' }, 'a:1'],
    [{ https_proxy: 'http://a:1/' }, undefined, 'a:1'],
    [{ HTTPS_PROXY: 'a:1' }, undefined, 'a:1'],
    [{ HTTPS_PROXY: 'a:1', https_proxy: 'b:2' }, undefined, 'b:2'],
    [{ HTTPS_PROXY: 'a:1', https_proxy: '' }, undefined, 'a:1'],
    [{ HTTP_PROXY: 'a:1', all_proxy: 'a:1' }],
    [{ grpc_proxy: 'http://[fd00::1]', http_proxy: 'b:2' }, '[fd00::1]:80', '[fd00::1]:80'],
    [{ grpc_proxy: 'socks5://a:1' }],
    [{ grpc_proxy: 'a:1', NO_PROXY: 'internal' }],
    [{ grpc_proxy: 'a:1', no_grpc_proxy: 'other', no_proxy: '*' }, 'a:1', 'a:1'],
  ];
  for (const [variables, plain, secure] of rows) {
    const chosen = [false, true].map((isSecure) => chooseProxy(node, isSecure, variables));
    t.strictSame(
      chosen.map(({ proxy }) => proxy?.address),
      [plain, secure],
      JSON.stringify(variables),
    );
  }
});

t.test('no_proxy has the syntax of curl and of Node.js', async (t) => {
  const rows = [
    ['app1.internal', true, ['*', 'internal', '.internal', '*.internal', 'APP1.Internal.']],
    ['app1.internal', true, ['a, app1.internal ,b', 'a app1.internal', 'app1.internal:7609']],
    ['app1.internal', false, ['', ',', '.', 'ternal', 'app1', 'internal:7600', '10.0.0.0/8']],
    ['10.1.2.3', true, ['10.1.2.3', '10.1.2.3:7609', '10.0.0.0/8', '10.1.2.1-10.1.2.9']],
    ['10.1.2.3', false, ['2.3', '10.1.2.30', '10.2.0.0/16', '10.0.0.0/99', 'fd00::/8']],
    ['fd00::1', true, ['fd00::1', '[fd00::1]', '[FD00:0::1]:7609', 'fd00::/8']],
    ['fd00::1', false, ['::1', '10.0.0.0/8']],
    ['127.0.0.1', true, ['']],
  ] as const;
  for (const [host, isDirect, lists] of rows)
    for (const no_proxy of lists) {
      const { proxy } = chooseProxy({ ...node, host }, false, { http_proxy: 'a:1', no_proxy });
      t.equal(proxy === undefined, isDirect, `${host} with '${no_proxy}'`);
    }
});

t.test('the advice names the variable, and never its password', async (t) => {
  const url = 'http://user:p%40ss@a:1';
  t.same(chooseProxy(node, true, { HTTPS_PROXY: url, NO_PROXY: 'other' }), {
    proxy: { address: 'a:1', credentials: 'user:p@ss' },
    advice: 'check HTTPS_PROXY, or add app1.internal to NO_PROXY',
  });
  t.same(chooseProxy(node, true, { http_proxy: url }), {
    advice: 'a connection with TLS ignores http_proxy; if it needs a proxy, set https_proxy',
  });
  t.same(chooseProxy(node, false, { http_proxy: url.replace('http', 'socks5') }), {
    advice: 'http_proxy is ignored, because it is no http:// URL',
  });
});

t.test('no text in a variable throws', async (t) => {
  const text = fc.string({ unit: fc.constantFrom(...'01a.:/-[]%@*, '.split('')) });
  const host = fc.constantFrom('a.a', '10.0.0.1', 'fd00::1');
  const property = fc.property(host, text, text, (host, http_proxy, no_proxy) => {
    chooseProxy({ host, port: 1 }, false, { http_proxy, no_proxy });
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: 1000 }));
});

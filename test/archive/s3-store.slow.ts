/** The S3 store against SeaweedFS, with the permissions of deploy/archive-policy.json. */
import { inspect } from 'node:util';
import t from 'tap';
import { systemRandom } from '../../common/system.js';
import { checkAccess } from '../../server/archive/check-access.js';
import { openStore, withStore } from '../../server/archive/stores/open-store.js';
import { until } from '../harness/embedded-cluster.js';
import { S3Proxy } from '../harness/s3-proxy.js';
import {
  archiveUrl,
  bucket,
  permissions,
  secretKey,
  startSeaweed,
  useEndpoint,
  withoutSeaweed,
} from '../harness/seaweed.js';
import { testContract } from './store-contract.js';

/** Everything that a logger could print of the error. */
function accessError(url: string = archiveUrl): Promise<string> {
  return withStore(url, (store) => checkAccess(store, systemRandom)).then(
    () => 'no error',
    (error: unknown) => inspect(error, { depth: null }),
  );
}

t.test('S3', { skip: withoutSeaweed }, async (t) => {
  const { endpoint } = await startSeaweed(t);
  const proxy = await S3Proxy.start(t, endpoint);
  useEndpoint(proxy.endpoint);
  const store = await openStore(`${archiveUrl}/faults`);
  t.teardown(() => store.close());
  // The other tests run while this request waits for its timeout.
  proxy.failNext('hang');
  const timedOut = store.get('hangs').catch((error: unknown) => error);
  await until('the request', () => proxy.requests.length > 0);
  t.beforeEach(() => {
    proxy.heal();
    useEndpoint(endpoint);
  });

  await t.test('the contract holds under a prefix that needs escaping', (t) =>
    withStore(`${archiveUrl}/é +&%41`, (escaped) => testContract(t, escaped)),
  );

  await t.test('every permission of the policy is needed', async (t) => {
    for (const permission of permissions) {
      useEndpoint(endpoint, `without${permission}`);
      t.match(await accessError(), new RegExp(`AccessDenied .* grant .*s3:${permission}`));
    }
    useEndpoint(endpoint);
    t.match(await accessError(`s3://${bucket}/other`), 'AccessDenied');
  });

  await t.test('errors name the cause and no credentials', async (t) => {
    const expect = async (cause: RegExp, url?: string): Promise<void> => {
      const text = await accessError(url);
      t.match(text, cause);
      t.notMatch(text, new RegExp(`${secretKey}|key-|Signature=`));
    };
    process.env['AWS_SECRET_ACCESS_KEY'] = `${secretKey}-wrong`;
    await expect(/SignatureDoesNotMatch \(HTTP 403\); check AWS_SECRET_ACCESS_KEY/);
    process.env['AWS_ACCESS_KEY_ID'] = 'key-unknown';
    await expect(/InvalidAccessKeyId \(HTTP 403\); check AWS_ACCESS_KEY_ID/);
    useEndpoint(proxy.endpoint, 'admin');
    await expect(/s3:\/\/absent.*NoSuchBucket \(HTTP 404\); create the bucket/, 's3://absent');
    proxy.fault = () => 'unavailable';
    await expect(/SlowDown \(HTTP 503\)/);
    proxy.fault = () => 'webPage';
    await expect(/not a complete S3 listing/);
  });

  await t.test('transient failures are retried, and corrupt uploads rejected', async (t) => {
    const parts = [1, 2, 3].map((fill) => Buffer.alloc(2 ** 20, fill));
    proxy.fault = () => 'corruptUpload';
    await t.rejects(store.put('large', parts), { code: 'UNAVAILABLE', message: /BadDigest/ });
    t.equal(await store.get('large'), undefined);
    proxy.failNext('unavailable', 'lostReply');
    await store.put('large', parts);
    proxy.failNext('cutReply', 'lostReply');
    t.ok((await store.get('large'))?.equals(Buffer.concat(parts)));
  });

  await t.test('a hanging request can be aborted', async (t) => {
    const controller = new AbortController();
    const before = proxy.requests.length;
    proxy.fault = () => 'hang';
    const aborted = t.rejects(store.put('hangs', [], controller.signal), { code: 'CANCELLED' });
    await until('the request', () => proxy.requests.length > before);
    controller.abort();
    await aborted;
  });

  await t.test('a listing spans pages, also if one has to be retried', async (t) => {
    const names = Array.from({ length: 1010 }, (_, index) => `many/${index % 3}/${index}`).sort();
    await withStore(store.url, async (direct) => {
      for (const name of names) await direct.put(name, []);
    });
    let continuations = 0;
    proxy.fault = ({ url = '' }) =>
      url.includes('continuation-token') && continuations++ === 0 ? 'cutReply' : undefined;
    t.same(
      (await store.list('many/')).map(({ name }) => name),
      names,
    );
    t.equal(continuations, 2);
  });

  t.match(await timedOut, { code: 'UNAVAILABLE', message: /TimeoutError/ });
});

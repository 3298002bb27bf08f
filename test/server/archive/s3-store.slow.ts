/** The S3 store against SeaweedFS, with the permissions of deploy/archive-policy.json. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import t from 'tap';
import { parseArchiveUrl } from '../../../common/parse/archive-url.js';
import { systemRandom } from '../../../common/system.js';
import { checkAccess } from '../../../server/archive/check-access.js';
import { openStore, withStore } from '../../../server/archive/stores/open-store.js';
import { S3Store } from '../../../server/archive/stores/s3-store.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { Shell } from '../../cli/shell.js';
import { readText } from '../../project/repository.js';
import { until } from '../../support/embedded-cluster.js';
import { S3Proxy } from '../../support/s3-proxy.js';
import {
  archiveUrl,
  bucket,
  permissions,
  s3Variables,
  secretKey,
  startSeaweed,
  useEndpoint,
  withoutSeaweed,
} from '../../support/seaweed.js';
import { SlowProxy } from '../../support/slow-proxy.js';
import { atQuickSize } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { testContract } from './store-contract.js';

/** Everything that a logger could print of the error. */
function accessError(url: string = archiveUrl): Promise<string> {
  return withStore(url, (store) => checkAccess(store, systemRandom)).then(
    () => 'no error',
    (error: unknown) => inspect(error, { depth: null }),
  );
}

t.test('S3', { skip: withoutSeaweed }, async (t) => {
  const { endpoint, admin } = await startSeaweed(t);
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
    t.equal((await store.get('large'))?.equals(Buffer.concat(parts)), true);
  });

  await t.test('a copy counts only with an ETag', async (t) => {
    await store.put('source', [Buffer.from('kept')]);
    proxy.failNext('webPage');
    await t.rejects(store.copy('source', 'copy'), { code: 'UNAVAILABLE', message: /no ETag/ });
  });

  await t.test('the policy permits copying an object with tags', async (t) => {
    const source = { Bucket: bucket, Key: 'loglog/faults/tagged' };
    await admin.putObject({ ...source, Body: 'kept', Tagging: 'team=shop' });
    await store.copy('tagged', 'tagged-copy');
    t.equal(String(await store.get('tagged-copy')), 'kept');
    // AWS needs both for a copy, which SeaweedFS does not check.
    const policy = readText('deploy/archive-policy.json');
    for (const action of ['s3:GetObjectTagging', 's3:PutObjectTagging']) t.match(policy, action);
  });

  await t.test('the policy permits asking whether the bucket has had versioning', async (t) => {
    const Bucket = 'versioned';
    t.equal(await store.isVersioned?.(), false);
    await admin.createBucket({ Bucket });
    useEndpoint(endpoint, 'admin');
    for (const Status of ['Enabled', 'Suspended'] as const) {
      await admin.putBucketVersioning({ Bucket, VersioningConfiguration: { Status } });
      t.equal(await withStore(`s3://${Bucket}`, async (other) => other.isVersioned?.()), true);
    }
  });

  await t.test('rejected credentials are loaded again', async (t) => {
    const file = join(await temporaryDirectory(t), 'credentials');
    const useKey = (user: string): Promise<void> =>
      writeFile(
        file,
        `[default]\naws_access_key_id=key-${user}\naws_secret_access_key=${secretKey}\n`,
      );
    delete process.env['AWS_ACCESS_KEY_ID'];
    delete process.env['AWS_SECRET_ACCESS_KEY'];
    process.env['AWS_SHARED_CREDENTIALS_FILE'] = file;
    await useKey('withoutPutObject');
    await withStore(store.url, async (rotated) => {
      await rotated.list('rotated');
      await useKey('node');
      await t.resolves(rotated.put('rotated', []), 'without a failed upload');
    });
    await useKey('revoked');
    await withStore(store.url, async (rotated) => {
      await t.rejects(rotated.list('rotated'), /InvalidAccessKeyId/);
      await useKey('node');
      await until('the new key', () => rotated.list('rotated').then(Boolean, () => false));
    });
  });

  await t.test('serve --check and verify agree on rejected credentials', async (t) => {
    process.env['AWS_ACCESS_KEY_ID'] = 'key-revoked';
    const node = ['--data', await temporaryDirectory(t), '--id', 'n1', '--cluster-name', 'test'];
    const commands = [
      ['serve', '--check', '--archive', archiveUrl, '--listen', '127.0.0.1:7600', ...node],
      ['verify', archiveUrl],
      ['restore', archiveUrl, '--all', ...node],
    ];
    for (const result of await Promise.all(commands.map((each) => new Shell().run(each))))
      t.match(result, { status: 2, stderr: /CONFIG_INVALID .*InvalidAccessKeyId/ });
  });

  await t.test('a provider has its own endpoint and credentials', async (t) => {
    const other = `s3://${bucket}/other`;
    Object.assign(process.env, {
      LOGLOG_S3_NEW_URL: other,
      LOGLOG_S3_NEW_ENDPOINT_URL: proxy.endpoint,
      LOGLOG_S3_NEW_ACCESS_KEY_ID: 'key-admin',
      LOGLOG_S3_NEW_SECRET_ACCESS_KEY: secretKey,
    });
    const before = proxy.requests.length;
    t.equal(await accessError(), 'no error');
    t.equal(proxy.requests.length, before);
    t.equal(await accessError(`${other}/logs/a`), 'no error');
    t.ok(proxy.requests.length > before);
    process.env['LOGLOG_S3_NEW_ACCESS_KEY_ID'] = 'key-unknown';
    t.match(await accessError(other), 'check LOGLOG_S3_NEW_ACCESS_KEY_ID');
    const file = join(await temporaryDirectory(t), 'credentials');
    await writeFile(
      file,
      `[new]\naws_access_key_id=key-admin\naws_secret_access_key=${secretKey}\n`,
    );
    delete process.env['LOGLOG_S3_NEW_ACCESS_KEY_ID'];
    delete process.env['LOGLOG_S3_NEW_SECRET_ACCESS_KEY'];
    Object.assign(process.env, { LOGLOG_S3_NEW_PROFILE: 'new', AWS_SHARED_CREDENTIALS_FILE: file });
    t.equal(await accessError(other), 'no error', 'its profile outranks the AWS_* keys');
  });

  await t.test('a stalled body times out on the clock of the store', async (t) => {
    const clock = new VirtualClock();
    const location = parseArchiveUrl(store.url);
    assert(location.scheme === 's3');
    await store.put('stalls', [Buffer.alloc(1000)]);
    const timed = await S3Store.open(location, s3Variables(proxy.endpoint), clock);
    t.teardown(() => timed.close());
    proxy.fault = () => 'stalledReply';
    const errors: string[] = [];
    for (const call of [timed.get('stalls'), timed.list('stalls')])
      call.catch((error: Error) => errors.push(error.message));
    // The SDK and the limit on the whole call would take longer, in real and in virtual time.
    await until('both timeouts', async () => {
      if (clock.monotonicMs() < 600_000) await clock.pass(2000);
      return errors.length === 2;
    });
    t.match(errors, [/TimeoutError/, /TimeoutError/]);
  });

  await t.test('a download that advances outlasts the limit on a call', async (t) => {
    const clock = new VirtualClock();
    const location = parseArchiveUrl(store.url);
    assert(location.scheme === 's3');
    const object = Buffer.alloc(200_000, 1);
    await store.put('slow', [object]);
    const link = await SlowProxy.start(t, new URL(proxy.endpoint).host);
    link.bytesPerSecond = 40_000;
    // A hundred parts take 1,000 s.
    link.onForwarded = () => clock.advance(10_000);
    const timed = await S3Store.open(location, s3Variables(`http://${link.address}`), clock);
    t.teardown(() => timed.close());
    t.equal((await timed.get('slow'))?.equals(object), true);
    t.ok(clock.monotonicMs() > 15 * 60_000);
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

  await t.test(
    'a listing spans pages, also if one has to be retried',
    { skip: atQuickSize },
    async (t) => {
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
    },
  );

  t.match(await timedOut, { code: 'UNAVAILABLE', message: /TimeoutError/ });
});

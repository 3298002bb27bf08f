/** The stores that need no server, and the settings of all stores. */
import assert from 'node:assert/strict';
import { readdir, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { parseArchiveUrl } from '../../../common/parse/archive-url.js';
import { LogLogError } from '../../../proto/errors.js';
import { openStore } from '../../../server/archive/stores/open-store.js';
import { explain, failureOf, isPermanent } from '../../../server/archive/stores/s3-errors.js';
import { providerOf } from '../../../server/archive/stores/s3-providers.js';
import { s3Settings } from '../../../server/archive/stores/s3-settings.js';
import { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { fc } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { testContract } from './store-contract.js';

t.test('the memory store meets the contract', async (t) => {
  const clock = new VirtualClock();
  await clock.run(testContract(t, new MemoryObjectStore(clock, seededRandom(1))));
});

t.test('the file store meets the contract', async (t) => {
  const path = join(await temporaryDirectory(t), 'new é 100%');
  await testContract(t, await openStore(pathToFileURL(path).href));
});

t.test('writers that share a directory publish whole objects and remove leftovers', async (t) => {
  const path = await temporaryDirectory(t);
  const url = pathToFileURL(path).href;
  const [one, other] = [await openStore(url), await openStore(url)];
  const parts = (letter: string): Buffer[] => Array.from({ length: 20 }, () => Buffer.from(letter));
  await Promise.all([one.put('x', parts('a')), other.put('x', parts('b'))]);
  t.match(String(await one.get('x')), /^(a{20}|b{20})$/);
  for (const name of ['abandoned', 'active'])
    await writeFile(join(path, `.unfinished-${name}`), '');
  for (const name of ['.unfinished-abandoned', 'x']) await utimes(join(path, name), 1, 1);
  await t.rejects(one.put('x/y', []), { code: 'UNAVAILABLE', message: /x\/y: E[A-Z]+; check/ });
  t.same((await readdir(path)).sort(), ['.gitignore', '.unfinished-active', 'x']);
  t.same(await one.list(''), [{ name: 'x', size: 20 }]);
});

t.test('archive URLs have one canonical form, and errors do not repeat them', async (t) => {
  t.has(parseArchiveUrl('S3://logs/a/b/'), {
    url: 's3://logs/a/b',
    bucket: 'logs',
    prefix: 'a/b/',
  });
  t.has(parseArchiveUrl('s3://logs/'), { url: 's3://logs', prefix: '' });
  t.has(parseArchiveUrl('file:///a/../b c/'), { url: 'file:///b%20c', path: '/b c' });
  const invalid = [
    '',
    '/hidden',
    's3://',
    's3://key:hidden@logs',
    's3://logs?key=hidden',
    's3://logs/../hidden',
    'https://hidden',
    'file://hidden/a',
    'file:///',
    'file:///hidden%',
    `s3://logs/${'hidden'.repeat(200)}`,
  ];
  for (const text of invalid) {
    t.throws(() => parseArchiveUrl(text), { code: 'CONFIG_INVALID', message: /^(?!.*hidden)/ });
  }
  for (const url of ['file:///a%20', 'file:///a%01']) t.equal(parseArchiveUrl(url).url, url);
  const unit = fc.constantFrom('a', 'é', '/', '.', ' ', '%20', '%25', '%23', '%2f', '\\', '~');
  fc.assert(
    fc.property(fc.constantFrom('s3://logs/', 'file:///'), fc.string({ unit }), (start, rest) => {
      let location;
      try {
        location = parseArchiveUrl(start + rest);
      } catch (error) {
        return assert.ok(error instanceof LogLogError);
      }
      assert.deepEqual(parseArchiveUrl(location.url), location);
    }),
  );
});

t.test('AWS variables select the endpoint, region, addressing and keys', async (t) => {
  const endpoint = 'http://127.0.0.1:8333';
  const custom = { AWS_ENDPOINT_URL: endpoint };
  t.has(s3Settings(custom), { endpoint, region: 'us-east-1', forcePathStyle: true });
  t.has(s3Settings({ ...custom, AWS_S3_FORCE_PATH_STYLE: 'false' }), { forcePathStyle: false });
  t.has(s3Settings({ AWS_ENDPOINT_URL: 'other', AWS_ENDPOINT_URL_S3: endpoint }), { endpoint });
  t.has(s3Settings({ AWS_REGION: '', AWS_DEFAULT_REGION: 'eu-west-1' }), {
    region: 'eu-west-1',
    forcePathStyle: false,
  });
  const keys = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b\n', AWS_SESSION_TOKEN: 'c' };
  t.same(s3Settings(keys).credentials, {
    accessKeyId: 'a',
    secretAccessKey: 'b',
    sessionToken: 'c',
  });
  t.throws(() => s3Settings({ AWS_ACCESS_KEY_ID: 'a' }), /set both/);
  t.throws(() => s3Settings({ AWS_ENDPOINT_URL: '127.0.0.1:8333' }), /must be an http/);
});

t.test(
  'a URL uses the provider with the longest matching URL, and only its variables',
  async (t) => {
    const variables = {
      AWS_ACCESS_KEY_ID: 'default',
      AWS_SECRET_ACCESS_KEY: 'hidden',
      AWS_ENDPOINT_URL: 'http://127.0.0.1:1',
      LOGLOG_S3_A_URL: 's3://bucket/',
      LOGLOG_S3_B2_URL: 'S3://bucket/new\n',
      LOGLOG_S3_B2_ENDPOINT_URL: 'http://127.0.0.1:2',
      LOGLOG_S3_UNSET_URL: '',
    };
    t.same(
      ['bucket/new/logs/a', 'bucket/new', 'bucket/newer', 'bucket2'].map((path) =>
        providerOf(`s3://${path}`, variables),
      ),
      ['B2', 'B2', 'A', undefined],
    );
    t.throws(() => s3Settings(variables, 'B2'), /requires .* LOGLOG_S3_B2_ACCESS_KEY_ID/);
    t.throws(() => s3Settings({ ...variables, LOGLOG_S3_A_PROFILE: 'a' }, 'A'), /A_ENDPOINT_URL/);
    for (const mistake of [
      { LOGLOG_S3_C_SECRET_ACCESS_KEY: 'hidden' },
      { LOGLOG_S3_C_URL: 'https://key:hidden@host/bucket' },
      { LOGLOG_S3_C_URL: 's3://key:hidden@bucket' },
      { LOGLOG_S3_C_URL: 's3://bucket' },
    ]) {
      t.throws(() => providerOf('s3://bucket', { ...variables, ...mistake }), {
        code: 'CONFIG_INVALID',
        message: /^(?!.*hidden).*LOGLOG_S3_C_URL must/,
      });
    }
  },
);

t.test('errors of KMS and offline storage classes name their own remedy', async (t) => {
  for (const [name, httpStatusCode, message, remedy] of [
    ['InvalidObjectState', 403, '', /offline storage class/],
    [
      'AccessDenied',
      403,
      'hidden may not perform kms:Decrypt',
      /grant kms:GenerateDataKey and kms:Decrypt/,
    ],
    ['KMS.DisabledException', 400, '', /KMS key is enabled/],
    ['ExpiredToken', 400, '', /renew the credentials/],
  ] as const) {
    const failure = failureOf({ name, message, $metadata: { httpStatusCode } });
    t.match(explain('get', failure, undefined), remedy);
    t.notMatch(explain('get', failure, undefined), /hidden|s3:GetObject/);
    t.ok(isPermanent(failure));
  }
});

t.test('concurrent calls share a signal without a leak warning', async (t) => {
  const store = await openStore(pathToFileURL(await temporaryDirectory(t)).href);
  const { signal } = new AbortController();
  const warnings = t.capture(process, 'emitWarning');
  await Promise.all(Array.from({ length: 20 }, () => store.list('', signal)));
  t.same(warnings(), []);
});

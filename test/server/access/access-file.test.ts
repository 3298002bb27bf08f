import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { parseAccessRules, readAccessFile } from '../../../server/access/access-file.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { readText } from '../../project/repository.js';
import { hashOf } from './access-fixture.js';

t.test('a mistake in the access file is named, with its place', async (t) => {
  const client = (shape: object) => ({ clients: { app: { rights: ['read'], ...shape } } });
  const tokens = [hashOf('x')];
  const mistakes: readonly (readonly [file: unknown, message: RegExp])[] = [
    [null, /must be an object, got null/],
    [{}, /needs the option clients/],
    [{ clients: {}, client: {} }, /has no option 'client'; it takes clients, jwt/],
    [client({ rights: 'read' }), /option rights of clients.app must be a list/],
    [
      client({ rights: ['write'] }),
      /clients.app.rights has the unknown permission 'write'; use read, append, delete, admin, observe/,
    ],
    [
      client({ tokens: ['secret'] }),
      /clients.app.tokens must contain the sha256: hashes(?!.*secret)/,
    ],
    [client({ limits: { bytes: 1 } }), /clients.app.limits has no option 'bytes'/],
    [
      client({ limits: { streams: 0 } }),
      /option streams of clients.app.limits must be a number above 0/,
    ],
    [
      { clients: { a: { rights: [], tokens }, b: { rights: [], tokens } } },
      /a and b have the same/,
    ],
    [{ clients: {}, jwt: { keys: 'k' } }, /jwt needs the option issuer/],
  ];
  for (const [file, message] of mistakes) {
    t.throws(() => parseAccessRules(file), { code: 'CONFIG_INVALID', message });
  }
});

t.test('the file in the guide is right', async (t) => {
  const [, file = ''] =
    /^```yaml\n([^]*?)^```$/m.exec(readText('docs/operations/security.md')) ?? [];
  const { clients, jwt } = parseAccessRules(parse(file));
  t.same([...clients.keys()], ['billing', 'operator', 'chat']);
  t.equal(clients.get('chat')?.limits.bytesPerSecond, 1_000_000);
  t.equal(jwt?.audience, 'loglog');
});

t.test('a file that is missing or is no YAML is named', async (t) => {
  const path = join(await temporaryDirectory(t), 'access.yml');
  t.throws(() => readAccessFile(path), { code: 'CONFIG_INVALID', message: /access.yml: ENOENT/ });
  await writeFile(path, 'clients: [');
  t.throws(() => readAccessFile(path), { code: 'CONFIG_INVALID', message: /access.yml: / });
});

t.test('names stay as written and byte limits take units, in UTF-8 and UTF-16', async (t) => {
  const path = join(await temporaryDirectory(t), 'access.yml');
  const client =
    'rights: [read], streams: [007, 1.10, True], limits: { bytes-per-second: 1MB, streams: 0x10 }';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(path, `\ufeffclients:\r\n  042: { ${client} }\r\n`, encoding);
    const rules = readAccessFile(path).clients.get('042');
    t.strictSame(rules?.streams, ['007', '1.10', 'True']);
    t.strictSame(rules?.limits, { bytesPerSecond: 1_000_000, streams: 16 });
  }
  await writeFile(path, `clients:\n\u00a0 app: { ${client} }`);
  t.throws(() => readAccessFile(path), /line 2 contains a no-break space/);
  await writeFile(path, '');
  t.throws(() => readAccessFile(path), /the file is empty/);
});

t.test('a name in Latin-1 is refused, and a comment is not', async (t) => {
  const path = join(await temporaryDirectory(t), 'access.yml');
  await writeFile(path, '# Müller\nclients:\n  app: { rights: [read] }\n', 'latin1');
  t.ok(readAccessFile(path).clients.has('app'));
  await writeFile(path, 'clients:\n  app: { rights: [read], streams: [müller] }\n', 'latin1');
  t.throws(() => readAccessFile(path), /line 2: .*Latin-1.*save it as UTF-8/);
});

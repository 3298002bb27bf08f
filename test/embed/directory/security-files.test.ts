/** What the digests of TLS and access files depend on. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { readDigests, watchFiles } from '../../../embed/directory/security-files.js';
import { KnownOptions } from '../../../embed/directory/shared-options.js';
import { audience, issuer, TestIssuer } from '../../server/access/access-fixture.js';
import { TestAuthority } from '../../support/certificates.js';

t.test('digests follow the content, including the JWKS file', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1');
  const { keysFile: keys } = await TestIssuer.create(authority.directory);
  const access = join(authority.directory, 'access.json');
  await writeFile(access, JSON.stringify({ clients: {}, jwt: { keys, issuer, audience } }));
  const read = await watchFiles({ tls, access });
  const first = read();
  const cert = await readFile(tls.cert, 'utf8');
  t.strictSame(await readDigests({ tls: { ...tls, cert }, access }), first, 'as text or a file');

  await TestIssuer.create(authority.directory);
  const second = read();
  t.same([second.tls === first.tls, second.access === first.access], [true, false]);
  await writeFile(access, 'clients: [');
  t.strictSame(read(), second, 'an invalid file is no change');
  t.strictSame(await readDigests({ tls, access }), { tls: first.tls }, 'and equals no other');
});

t.test('the files that were given last apply, even if the clock was set back', async (t) => {
  const [earlier, later] = [new KnownOptions({ access: '/a' }), new KnownOptions({ access: '/b' })];
  earlier.noteFilesGiven(5000);
  later.noteOwner(earlier.forTakeover);
  later.noteFilesGiven(1000);
  earlier.noteOwner(later.forTakeover);
  earlier.differingFiles = later.differingFiles = ['access'];
  t.strictSame([earlier.missing, later.missing], [[], ['access']]);
});

t.test('files that a takeover could not apply are refused', async (t) => {
  const tls = { cert: '/a.pem', key: '/b.pem' };
  const known = new KnownOptions({ tls });
  known.noteOwner({ listen: '0.0.0.0:7600', tls: { ...tls, ca: '/ca.pem' } });
  known.differingFiles = ['tls'];
  t.strictSame(known.refusedSafeguards, ['tls']);
});

/** What the digests of TLS and access files depend on. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Digests } from '../../../embed/directory/security-files.js';
import {
  differingFiles,
  readDigests,
  supersedes,
  watchFiles,
} from '../../../embed/directory/security-files.js';
import { KnownOptions } from '../../../embed/directory/shared-options.js';
import { audience, issuer, TestIssuer } from '../../server/access/access-fixture.js';
import { TestAuthority } from '../../support/certificates.js';
import { fc } from '../../support/seeds.js';

t.test('digests follow the content, including the JWKS file', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1');
  const { keysFile: keys } = await TestIssuer.create(authority.directory);
  const access = join(authority.directory, 'access.json');
  await writeFile(access, JSON.stringify({ clients: {}, jwt: { keys, issuer, audience } }));
  const read = await watchFiles({ tls, access });
  const first = read();
  const cert = await readFile(tls.cert, 'utf8');
  const asText = await readDigests({ tls: { ...tls, cert }, access });
  t.strictSame(differingFiles(first, asText), [], 'as text or a file');

  await TestIssuer.create(authority.directory);
  const second = read();
  t.strictSame(differingFiles(second, first), ['access']);
  await writeFile(access, 'clients: [');
  t.strictSame(read(), second, 'an invalid file is no change');
  const invalid = await readDigests({ tls, access });
  t.strictSame(differingFiles(second, invalid), ['access'], 'and equals no other');
  t.notOk(supersedes(second, invalid, 'change'), 'but its earlier content does not replace it');
});

const at = (changedMs: number, digest = String(changedMs)) => ({ changedMs, digest });

t.test('the files that were changed last apply, and the access file comes first', async (t) => {
  const [earlier, later] = [
    { access: at(1), jwks: at(8), cert: at(9) },
    { access: at(2), jwks: at(8), cert: at(3) },
  ];
  for (const occasion of ['open', 'change', 'takeover'] as const)
    t.same(
      [supersedes(earlier, later, occasion), supersedes(later, earlier, occasion)],
      [false, true],
    );
  t.ok(
    supersedes({ access: at(1, 'x'), cert: at(9) }, { access: at(2, 'x'), cert: at(3) }, 'change'),
  );
  t.ok(supersedes({ access: at(0, 'x') }, { access: at(0, 'y') }, 'open'), 'open wins a tie');
});

t.test('takeovers form no cycle', async (t) => {
  const file = fc.record({ changedMs: fc.nat(9), digest: fc.constantFrom('x', 'y') });
  const files = fc.record({ access: file, ca: file, cert: file }, { requiredKeys: [] });
  const successors = (all: Digests[], owners: Digests[]): Digests[] =>
    all.filter((own) => owners.some((owner) => supersedes(own, owner, 'takeover')));
  const ends = (all: Digests[]): boolean =>
    all.reduce<Digests[]>((owners) => successors(all, owners), all).length === 0;
  t.doesNotThrow(() => fc.assert(fc.property(fc.array(files, { minLength: 8 }), ends)));
});

t.test('files that a takeover could not apply are refused', async (t) => {
  const tls = { cert: '/a.pem', key: '/b.pem' };
  const known = new KnownOptions({ tls });
  known.noteOwner({ listen: '0.0.0.0:7600', tls: { ...tls, ca: '/ca.pem' } });
  known.newerFiles = ['tls'];
  t.strictSame(known.refusedSafeguards, ['tls']);
});

import { X509Certificate } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import t from 'tap';
import { isHalfRenewed, readCertificates } from '../../common/certificates.js';
import { TestAuthority } from '../support/certificates.js';

t.test('the error names a file that is not PEM', async (t) => {
  const paths = await (await TestAuthority.create(t)).nodes('n1');
  const path = String(paths.cert);
  const pem = await readFile(path, 'utf8');
  for (const content of ['', pem.replaceAll('\n', '\r'), new X509Certificate(pem).raw]) {
    await writeFile(path, content);
    const error = t.throws(() => readCertificates(paths), {
      code: 'CONFIG_INVALID',
      message: `: ${path} is empty or not PEM`,
    });
    t.ok(isHalfRenewed(error), 'a node that starts during a renewal still waits for the file');
  }
});

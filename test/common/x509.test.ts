/** The X.509 library shares no state with the application. */
import { hash } from 'node:crypto';
import t from 'tap';

const secret = hash('sha256', 'x509');

t.test('certificates need neither a patched Reflect nor the container of tsyringe', async (t) => {
  const before = Reflect.ownKeys(Reflect);
  const { certificatesOf } = await import('../../common/secret/secret-certificates.js');
  const certify = () => certificatesOf(secret, { commonName: 'shop', days: 1 });
  t.match((await certify()).cert, /^-----BEGIN CERTIFICATE-----/);
  t.strictSame(Reflect.ownKeys(Reflect), before);

  await import('reflect-metadata');
  (await import('tsyringe')).container.reset();
  t.match((await certify()).cert, /^-----BEGIN CERTIFICATE-----/);
});

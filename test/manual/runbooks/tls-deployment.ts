/** A deployment with a CA, mTLS on every port, and a client certificate for `app`. */
import type { Test } from 'tap';
import type { CertificateFiles } from '../../support/certificates.js';
import { Deployment } from './deployment.js';

export function filesOf(site: Deployment, name: string): CertificateFiles {
  return {
    cert: site.path(`certs/${name}.pem`),
    key: site.path(`certs/${name}-key.pem`),
    ca: site.path('certs/ca.pem'),
  };
}

export function issueAll({ ids }: Pick<Deployment, 'ids'>, flags = ''): string {
  return `for id in ${ids.join(' ')}; do loglog certs node $id 127.0.0.1 ${flags}; done; loglog certs client app ${flags}`;
}

export async function planWithTls(t: Test, count: number): Promise<Deployment> {
  const site = await Deployment.plan(t, count);
  await site.run(`loglog certs ca orders; ${issueAll(site)}`);
  for (const id of site.ids) {
    const { flags, streamsAddress: streams } = site.node(id);
    const { cert, key, ca } = filesOf(site, id);
    Object.assign(flags, { 'tls-cert': cert, 'tls-key': key, 'tls-ca': ca, streams });
  }
  const { cert, key, ca } = filesOf(site, 'app');
  Object.assign(site.variables, { LOGLOG_TLS_CERT: cert, LOGLOG_TLS_KEY: key, LOGLOG_TLS_CA: ca });
  return site;
}

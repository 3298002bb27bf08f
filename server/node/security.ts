/** What a node needs to know who is at the other end of a connection. */
import { nodeUri } from '../../common/certificate-names.js';
import type { Certificates } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import { systemClock } from '../../common/system.js';
import type { AccessOptions } from '../access/access.js';
import { Access } from '../access/access.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { NodeSettings } from '../settings/options.js';

export interface Security {
  /** Who calls, and what they may do. */
  readonly access: Access;
  /** Undefined without TLS. */
  readonly certificates: LiveFiles<Certificates> | undefined;
  readonly nodeCertificates: NodeCertificates | undefined;
}

/** Reads the files of the settings. Throws CONFIG_INVALID for what is wrong in them. */
export async function openSecurity(
  settings: Pick<NodeSettings, 'tls' | 'access' | 'clusterName' | 'logger'>,
  accounting: Pick<AccessOptions, 'sharedUsage' | 'onDenied'> = {},
): Promise<Security> {
  const { tls, access: file, clusterName, logger } = settings;
  const { certificates, nodeCertificates } = await openCertificates(settings);
  const access = await Access.open({
    file,
    nodeUris: nodeUri(clusterName, ''),
    asksForCertificate: tls?.ca !== undefined,
    ...accounting,
    clock: systemClock,
    logger,
  });
  return { access, certificates, nodeCertificates };
}

/** The modules for TLS take long to load. */
async function openCertificates({
  tls,
  clusterName,
  logger,
}: Pick<NodeSettings, 'tls' | 'clusterName' | 'logger'>): Promise<Omit<Security, 'access'>> {
  if (tls === undefined) return { certificates: undefined, nodeCertificates: undefined };
  const { liveCertificates } = await import('../../common/certificates.js');
  const { NodeCertificates } = await import('../identity/node-certificates.js');
  const certificates = await liveCertificates(tls, systemClock, logger);
  return {
    certificates,
    nodeCertificates: new NodeCertificates(certificates, clusterName, logger),
  };
}

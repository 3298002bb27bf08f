/** What a node needs to know who is at the other end of a connection. */
import type { Certificates } from '../../common/certificates.js';
import { liveCertificates } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import { systemClock } from '../../common/system.js';
import { Access } from '../access/access.js';
import { NodeCertificates, nodeUri } from '../identity/node-certificates.js';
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
): Promise<Security> {
  const { tls, access: file, clusterName, logger } = settings;
  const certificates = tls && (await liveCertificates(tls, systemClock, logger));
  const nodeCertificates = certificates && new NodeCertificates(certificates, clusterName, logger);
  const access = await Access.open({
    file,
    nodeUris: nodeUri(clusterName, ''),
    asksForCertificate: tls?.ca !== undefined,
    clock: systemClock,
    logger,
  });
  return { access, certificates, nodeCertificates };
}

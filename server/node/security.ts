/** What a node needs to know who is at the other end of a connection. */
import { anyNodeName, nodeUri, secretHolderUri } from '../../common/certificate-names.js';
import type { Certificates, SecretCertificates } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import { systemClock } from '../../common/system.js';
import type { AccessOptions } from '../access/access.js';
import { Access } from '../access/access.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { NodeSettings } from '../settings/options.js';
import type { NodeSecret } from '../settings/secret-options.js';

export interface Security {
  /** Who calls, and what they may do. */
  readonly access: Access;
  /** Undefined without TLS. */
  readonly certificates: LiveFiles<Certificates> | undefined;
  readonly nodeCertificates: NodeCertificates | undefined;
}

type TlsSettings = Pick<NodeSettings, 'tls' | 'secret' | 'clusterName' | 'logger'>;

/** Reads the files of the settings. Throws CONFIG_INVALID for what is wrong in them. */
export async function openSecurity(
  settings: TlsSettings & Pick<NodeSettings, 'access'>,
  accounting: Pick<AccessOptions, 'sharedUsage' | 'onDenied'> = {},
): Promise<Security> {
  const { secret, access: file, clusterName, logger } = settings;
  const { certificates, nodeCertificates } = await openCertificates(settings);
  const access = await Access.open({
    file,
    nodeUris: nodeUri(clusterName, ''),
    secretHolderUri: secret && secretHolderUri,
    asksForCertificate: certificates?.content.ca !== undefined,
    ...accounting,
    clock: systemClock,
    logger,
  });
  return { access, certificates, nodeCertificates };
}

/** The modules for TLS take long to load. */
export async function openCertificates({
  tls,
  secret,
  clusterName,
  logger,
}: TlsSettings): Promise<Omit<Security, 'access'>> {
  if ((tls ?? secret) === undefined)
    return { certificates: undefined, nodeCertificates: undefined };
  const { liveCertificates } = await import('../../common/certificates.js');
  const { NodeCertificates } = await import('../identity/node-certificates.js');
  const derived = secret && (await certify(secret, clusterName));
  const certificates = await liveCertificates(tls ?? {}, systemClock, logger, derived);
  return {
    certificates,
    nodeCertificates: new NodeCertificates(
      certificates,
      clusterName,
      logger,
      derived?.fingerprints,
    ),
  };
}

async function certify(
  { text, ids, hosts }: NodeSecret,
  clusterName: string,
): Promise<SecretCertificates> {
  const { certificatesOf } = await import('../../common/secret/secret-certificates.js');
  return certificatesOf(text, {
    commonName: 'node',
    hosts: [anyNodeName, ...hosts],
    uris: ids.map((id) => nodeUri(clusterName, id)),
    days: Infinity,
  });
}

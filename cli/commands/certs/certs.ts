/** `loglog certs`: a CA, and certificates for the nodes and clients of a cluster. */
import { Command, Option } from 'commander';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync, lstatSync, readFileSync, statSync } from 'node:fs';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { unlessFailed } from '../../../common/held-path.js';
import { createPrivateDirectory, keepFromGit } from '../../../common/private-directory.js';
import { splitList } from '../../../common/parse/address.js';
import { textOf } from '../../../common/text.js';
import { LogLogError } from '../../../proto/errors.js';
import { checkName } from '../../../server/index.js';
import type { CertificateAuthority, CertifiedKey } from '../../../common/certificate-authority.js';
import { secretIn } from '../../../common/secret/secret-variables.js';
import { examples, parseLimit } from '../../shared/command-options.js';
import { printLines } from '../../shared/output.js';
import { parsePath } from '../../../common/paths.js';

const authorityName = 'ca';
const secretAuthorityName = 'secret-ca';
const daysDefault = 1825;

interface CertsOptions {
  readonly directory: string;
  readonly days: number;
}

export function certsCommand(): Command {
  const command = new Command('certs')
    .summary('create a CA and issue TLS certificates')
    .description(
      'Create a certificate authority (CA) and issue node and client certificates. Do not store ' +
        'ca-key.pem on the nodes: it can issue certificates with full access to the cluster. ' +
        "With LOGLOG_SECRET, 'certs client' uses the CA of the secret, and also writes secret-ca.pem.",
    )
    .addHelpText(
      'after',
      examples(
        'loglog certs ca prod',
        'loglog certs node n1 db1.example.com 10.0.0.1',
        'loglog certs client billing',
      ),
    );
  const parts = [
    part('ca', 'create the CA of a cluster', 'ca prod')
      .argument('<cluster-name>', 'must match --cluster-name of the nodes')
      .action(async (clusterName: string, options: CertsOptions) => {
        checkName('cluster name', clusterName);
        checkNoAuthority(options);
        await createPrivateDirectory(options.directory, hasOnlyOwnCertificates);
        const certified = await (await loadAuthority()).create(clusterName, options.days);
        await save(options, authorityName, certified);
      }),
    part('node', 'issue or renew a node certificate', 'node n1 db1.example.com 10.0.0.1')
      .argument('<ids>', 'node id, or comma-separated ids for a shared certificate')
      .argument('<hosts...>', 'host names or IP addresses that clients connect to')
      .action(async (text: string, hosts: readonly string[], options: CertsOptions) => {
        const ids = splitList(text);
        for (const id of ids) checkName('id', id);
        checkKeepsOtherKeys(options, ids.join('_'));
        const authority = await openAuthority(options);
        const certified = await authority.certifyNodes(ids, hosts, options.days);
        await save(options, ids.join('_'), certified);
      }),
    part('client', 'issue or renew a client certificate', 'client billing')
      .argument('<name>', 'client name in the access control file')
      .action(async (name: string, options: CertsOptions) => {
        checkKeepsOtherKeys(options, name);
        const secret = secretIn(process.env);
        if (secret !== undefined) return exportClient(secret, name, options);
        const authority = await openAuthority(options);
        await save(options, name, await authority.certifyClient(name, options.days));
      }),
  ];
  for (const each of parts) command.addCommand(each);
  return command;
}

/** For programs that cannot derive certificates from the secret, or must not have it. */
async function exportClient(secret: string, name: string, options: CertsOptions): Promise<void> {
  const { directory, days } = options;
  const { certificate: caPath } = pathsOf(directory, secretAuthorityName);
  if (name.toLowerCase() === secretAuthorityName) throw overwriteError(name, caPath);
  const { certificatesOf } = await import('../../../common/secret/secret-certificates.js');
  const { cert: certificate, key, ca } = await certificatesOf(secret, { commonName: name, days });
  await createPrivateDirectory(directory, hasOnlyOwnCertificates);
  await save(options, name, { certificate, key });
  // During a rotation, `ca` continues with the CA of the old secret, which the file would then trust permanently.
  await replaceFile(caPath, new X509Certificate(ca).toString(), 0o644);
  await printLines(caPath);
}

function part(name: string, summary: string, example: string): Command {
  return new Command(name)
    .summary(summary)
    .description(`${summary[0]?.toUpperCase()}${summary.slice(1)}.`)
    .option('--directory <directory>', 'directory for certificates and keys', parsePath, 'certs')
    .addOption(
      new Option('--days <number>', 'validity period in days')
        .argParser(parseLimit)
        .default(daysDefault),
    )
    .addHelpText('after', examples(`loglog certs ${example}`));
}

/** Loaded on demand: the X.509 library would add a third to the start-up time of help and shell completion. */
async function loadAuthority(): Promise<typeof CertificateAuthority> {
  return (await import('../../../common/certificate-authority.js')).CertificateAuthority;
}

async function openAuthority({ directory }: CertsOptions): Promise<CertificateAuthority> {
  const { certificate, key } = pathsOf(directory, authorityName);
  try {
    const pem = {
      certificate: textOf(await readFile(certificate)),
      key: textOf(await readFile(key)),
    };
    const authority = await (await loadAuthority()).open(pem);
    const problem = problemOfAuthority(pem, authority.clusterName);
    if (problem !== undefined)
      throw new LogLogError('CONFIG_INVALID', `the CA in ${directory} ${problem}`);
    await createPrivateDirectory(directory, hasOnlyOwnCertificates);
    return authority;
  } catch (error) {
    if (error instanceof LogLogError) throw error;
    const message = `cannot read the CA in ${directory}: ${String(error)}; create one with 'loglog certs ca'`;
    throw new LogLogError('CONFIG_INVALID', message, { cause: error });
  }
}

/**
 * Whether the directory has nothing but certificates from a CA of LogLog, and their keys. A file with another owner or group was
 * handed to a user who could no longer reach it in a closed directory.
 */
function hasOnlyOwnCertificates(directory: string, names: readonly string[]): boolean {
  const certificateIn = (name: string): X509Certificate | undefined =>
    unlessFailed(() => new X509Certificate(readFileSync(join(directory, name))));
  const created = certificateIn(`${authorityName}.pem`);
  const authorities = [
    created?.subjectAltName?.startsWith('URI:loglog://') === true ? created : undefined,
    certificateIn(`${secretAuthorityName}.pem`),
  ].filter((each) => each !== undefined);
  const { uid, gid } = statSync(directory);
  return names.every((name) => {
    const stats = lstatSync(join(directory, name));
    if (!stats.isFile() || stats.uid !== uid || stats.gid !== gid) return false;
    const certificate = certificateIn(name) ?? certificateIn(name.replace(/-key\.pem$/, '.pem'));
    return authorities.some(({ subject }) => certificate?.issuer === subject);
  });
}

/** Why a certificate that this CA signs would not verify. */
function problemOfAuthority(pem: CertifiedKey, clusterName: string): string | undefined {
  const certificate = new X509Certificate(pem.certificate);
  const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)];
  const remedy = `create a new one with 'loglog certs ca ${clusterName} --directory new', and issue all certificates from it`;
  if (to.getTime() < Date.now()) return `expired on ${to.toISOString()}; ${remedy}`;
  if (from.getTime() > Date.now())
    return `is not valid before ${from.toISOString()}; correct the system clock, or ${remedy}`;
  if (certificate.checkPrivateKey(createPrivateKey(pem.key))) return undefined;
  return `has a key that does not belong to its certificate; restore ca-key.pem, or ${remedy}`;
}

/** An old certificate is replaced, which renews it. */
async function save({ directory }: CertsOptions, name: string, pem: CertifiedKey): Promise<void> {
  const { certificate, key } = pathsOf(directory, name);
  await keepFromGit(directory, [`${basename(key)}*`]);
  try {
    await replaceFile(key, pem.key, 0o600);
    await replaceFile(certificate, pem.certificate, 0o644);
  } catch (error) {
    throw new LogLogError('CONFIG_INVALID', `cannot write ${key}: ${String(error)}`, {
      cause: error,
    });
  }
  await printLines(certificate, key);
}

/** Atomic, because a running node may read the file at any time. */
async function replaceFile(path: string, content: string, mode: number): Promise<void> {
  await writeFile(`${path}.new`, content, { mode });
  await rename(`${path}.new`, path);
}

/** A second CA would invalidate every certificate that the first has signed. */
function checkNoAuthority({ directory }: CertsOptions): void {
  const { certificate, key } = pathsOf(directory, authorityName);
  const existing = [certificate, key].find((path) => existsSync(path));
  if (existing === undefined) return;
  const message = `${existing} exists, and replacing the CA would invalidate its certificates; use another --directory`;
  throw new LogLogError('CONFIG_INVALID', message);
}

/** The files for `ca` are those of the CA, and the certificate for `n1-key` would replace the key of n1. */
function checkKeepsOtherKeys({ directory }: CertsOptions, name: string): void {
  const { certificate } = pathsOf(directory, name);
  const holdsKey =
    existsSync(certificate) && readFileSync(certificate, 'utf8').includes('PRIVATE KEY');
  if (name.toLowerCase() !== authorityName && !(holdsKey && /-key$/i.test(name))) return;
  throw overwriteError(name, certificate);
}

function overwriteError(name: string, path: string): LogLogError {
  const message = `the name '${name}' would overwrite ${path}; choose another name`;
  return new LogLogError('CONFIG_INVALID', message);
}

function pathsOf(directory: string, name: string): CertifiedKey {
  if (/^[\w.@-]+$/.test(name)) {
    return { certificate: join(directory, `${name}.pem`), key: join(directory, `${name}-key.pem`) };
  }
  const message = `name may contain only letters, digits and . _ @ -, got '${name}'`;
  throw new LogLogError('CONFIG_INVALID', message);
}

/**
 * Digests of the files behind `tls` and `access`. The processes of a data directory compare these, because one file can
 * have another path in each container, and one path another content.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { LiveFiles } from '../../common/live-files.js';
import { quiet } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { isTlsPath, tlsPathsIn } from '../../common/tls-values.js';
import type { SharedOptions } from './plan.js';

export const fileOptions = ['tls', 'access'] as const;
export type FileOption = (typeof fileOptions)[number];

/** In order of precedence, so that a renewed certificate never brings an outdated access file back. */
const files = ['access', 'jwks', 'ca', 'cert'] as const;
type FileKind = (typeof files)[number];

const optionOf: Readonly<Record<FileKind, FileOption>> = {
  access: 'access',
  jwks: 'access',
  ca: 'tls',
  cert: 'tls',
};

interface FileVersion {
  /** Absent while the file is invalid, because the node then uses an earlier content of it. */
  readonly digest?: string;
  readonly changedMs: number;
}

export type Digests = Readonly<Partial<Record<FileKind, FileVersion>>>;

/** Returns the digests of the current content. Like the node, it keeps the last valid content while a file is invalid. */
export type DigestSource = () => Digests;

/** The options of `own` that have another content in `theirs`. */
export function differingFiles(own: Digests, theirs: Digests): FileOption[] {
  return [...new Set(differingKinds(own, theirs).map((kind) => optionOf[kind]))];
}

/** What has caused a comparison: a call of `open`, a change of an own file, or a new owner. */
export type Occasion = 'open' | 'change' | 'takeover';

/** Whether `own` should replace the owner's files. The first file that differs decides. */
export function supersedes(own: Digests, theirs: Digests, occasion: Occasion): boolean {
  const [deciding] = differingKinds(own, theirs);
  if (deciding === undefined) return false;
  const leadMs = (kind: FileKind): number =>
    (own[kind]?.changedMs ?? 0) - (theirs[kind]?.changedMs ?? 0);
  // Some file systems give all files the same time.
  if (occasion === 'open') return leadMs(deciding) >= 0;
  if (leadMs(deciding) <= 0) return false;
  // A takeover that answers another one must raise the times in lexicographic order, so that no cycle can form.
  return occasion === 'change' || (files.map(leadMs).find((each) => each !== 0) ?? 0) > 0;
}

function differingKinds(own: Digests, theirs: Digests): FileKind[] {
  return files.filter((kind) => kind in own && own[kind]?.digest !== theirs[kind]?.digest);
}

/** Throws CONFIG_INVALID if a node could not start with the files. */
export async function watchFiles({ tls, access }: SharedOptions): Promise<DigestSource> {
  const sources = [await watchTls(tls), await watchAccess(access)];
  return () => Object.assign({}, ...sources.map((source) => source()));
}

/** For the owner. An invalid file may be in the middle of a change, so it keeps its precedence. */
export async function readDigests({ tls, access }: SharedOptions): Promise<Digests> {
  const read = (watching: Promise<DigestSource>): Promise<Digests | undefined> =>
    watching.then((source) => source()).catch(() => undefined);
  const certificates = await read(watchTls(tls));
  const rules = await read(watchAccess(access));
  const tlsChangedMs = Math.max(...[tls?.cert, tls?.key, tls?.ca].map(changedMsOf));
  return {
    ...(certificates ?? { ca: { changedMs: tlsChangedMs }, cert: { changedMs: tlsChangedMs } }),
    ...(rules ?? { access: { changedMs: changedMsOf(access) } }),
  };
}

/** The certificate determines its key, so no digest of a private key leaves the process. */
async function watchTls(tls: SharedOptions['tls']): Promise<DigestSource> {
  if (tls === undefined) return () => ({});
  const { liveCertificates, readCertificates } = await import('../../common/certificates.js');
  // This waits for the end of a renewal.
  await liveCertificates(tls, systemClock, quiet);
  return watch(tlsPathsIn(tls), () => {
    // A process that omits its certificate presents that of its secret.
    const certMs = tls.cert === undefined ? performance.timeOrigin : changedMsOf(tls.cert);
    const caMs = changedMsOf(tls.ca);
    const { ca, cert } = readCertificates(tls);
    return {
      ca: { digest: digestOf(ca), changedMs: caMs },
      cert: { digest: digestOf(cert), changedMs: certMs },
    };
  });
}

/** Includes the JWKS file that the access file names. */
async function watchAccess(file: string | undefined): Promise<DigestSource> {
  if (file === undefined) return () => ({});
  const { openRules } = await import('../../server/access/live-rules.js');
  const checkedPaths = (): string[] => {
    const { jwt } = openRules(file, systemClock, quiet).content;
    return jwt !== undefined && existsSync(jwt.keys) ? [file, jwt.keys] : [file];
  };
  const versionOf = (path: string): FileVersion => ({
    changedMs: changedMsOf(path),
    digest: digestOf(readFileSync(path)),
  });
  return watch(checkedPaths(), () => {
    const access = versionOf(file);
    const [, keys] = checkedPaths();
    return { access, ...(keys !== undefined && { jwks: versionOf(keys) }) };
  });
}

function watch(paths: readonly string[], read: () => Digests): DigestSource {
  const live = new LiveFiles(paths, read, quiet);
  return () => {
    live.refresh();
    return live.content;
  };
}

/** Uses ctime, because images and `cp -p` preserve mtime. PEM text is as old as its process, and a missing file is oldest. */
function changedMsOf(value: string | Uint8Array | undefined): number {
  if (value === undefined) return 0;
  if (!isTlsPath(value)) return performance.timeOrigin;
  try {
    return statSync(value).ctimeMs;
  } catch {
    return 0;
  }
}

function digestOf(content: Buffer | string = ''): string {
  return createHash('sha256').update(content).digest('hex');
}

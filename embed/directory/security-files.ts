/**
 * Digests of the files behind `tls` and `access`. The processes of a data directory compare these, because one file can
 * have another path in each container, and one path another content.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { LiveFiles } from '../../common/live-files.js';
import { quiet } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import type { SharedOptions } from './plan.js';

export const fileOptions = ['tls', 'access'] as const;
export type FileOption = (typeof fileOptions)[number];

export type Digests = Readonly<Partial<Record<FileOption, string>>>;

/** Returns the digests of the current content. Like the node, it keeps the last valid content while a file is invalid. */
export type DigestSource = () => Digests;

/** Throws CONFIG_INVALID if a node could not start with the files. */
export async function watchFiles({ tls, access }: SharedOptions): Promise<DigestSource> {
  const sources = [await watchTls(tls), await watchAccess(access)];
  return () => Object.assign({}, ...sources.map((source) => source()));
}

/** For the owner. Files that have become invalid get no digest, because the node uses an earlier content of them. */
export async function readDigests({ tls, access }: SharedOptions): Promise<Digests> {
  const results = await Promise.allSettled([watchTls(tls), watchAccess(access)]);
  return Object.assign({}, ...results.map((each) => each.status === 'fulfilled' && each.value()));
}

/** The certificate determines its key, so no digest of a private key leaves the process. */
async function watchTls(tls: SharedOptions['tls']): Promise<DigestSource> {
  if (tls === undefined) return () => ({});
  const { liveCertificates } = await import('../../common/certificates.js');
  const files = await liveCertificates(tls, systemClock, quiet);
  return () => {
    files.refresh();
    return { tls: digestOf([files.content.cert, files.content.ca]) };
  };
}

/** Includes the JWKS file that the access file names. */
async function watchAccess(file: string | undefined): Promise<DigestSource> {
  if (file === undefined) return () => ({});
  const { openRules } = await import('../../server/access/live-rules.js');
  const checkedPaths = (): string[] => {
    const { jwt } = openRules(file, systemClock, quiet).content;
    return jwt !== undefined && existsSync(jwt.keys) ? [file, jwt.keys] : [file];
  };
  const read = (): string => digestOf(checkedPaths().map((path) => readFileSync(path)));
  const files = new LiveFiles(checkedPaths(), read, quiet);
  return () => {
    files.refresh();
    return { access: files.content };
  };
}

function digestOf(contents: readonly (Buffer | undefined)[]): string {
  const texts = contents.map((content) => content?.toString('base64'));
  return createHash('sha256').update(texts.join()).digest('hex');
}

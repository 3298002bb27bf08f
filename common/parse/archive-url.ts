/** The location of an archive: `s3://bucket/prefix` or `file:///path`. */
import { dirname, resolve, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { LogLogError } from '../../proto/errors.js';

/** `url` is canonical: it has a lower-case scheme and no trailing slash. */
export type ArchiveLocation =
  | { readonly scheme: 'file'; readonly url: string; readonly path: string }
  | {
      readonly scheme: 's3';
      readonly url: string;
      readonly bucket: string;
      /** Empty, or ends with a slash. */
      readonly prefix: string;
    };

/** Object names are appended to the prefix, and S3 limits a key to 1,024 bytes. */
export const archiveUrlBytesMax = 800;

/** Distinguishes a URL, valid or not, from a path. */
export function isUrl(text: string): boolean {
  return /^[a-z][a-z0-9+.-]+:\/\//i.test(text);
}

/** Throws CONFIG_INVALID. The message omits the URL, because an invalid one may contain a secret. */
export function parseArchiveUrl(text: string): ArchiveLocation {
  if (/[?#\p{Cc}]/u.test(text)) throw invalid('must not contain ?, # or control characters');
  if (text !== text.trim()) throw invalid('must not start or end with white space');
  const location = /^s3:\/\//i.test(text) ? parseS3(text) : parseFile(text);
  if (Buffer.byteLength(location.url) > archiveUrlBytesMax) {
    throw invalid(`must not exceed ${archiveUrlBytesMax} bytes`);
  }
  return location;
}

/** The archive of a named log within that of its cluster. */
export function namedLogArchive(clusterUrl: string, name: string): string {
  return `${clusterUrl}/logs/${name}`;
}

/** As in the AWS CLI, the prefix is literal and not percent-encoded. */
function parseS3(text: string): ArchiveLocation {
  const [bucket = '', ...parts] = text.slice('s3://'.length).split('/');
  if (!/^[a-z0-9][\w.-]*$/i.test(bucket)) {
    throw invalid(
      'must start with a bucket name, as in s3://bucket/prefix; set credentials and the endpoint ' +
        'with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL',
    );
  }
  while (parts.at(-1) === '') parts.pop();
  if (parts.some((part) => /^\.{0,2}$/.test(part) || part !== part.trim())) {
    throw invalid('must not have a path segment that is empty, . or .., or padded with spaces');
  }
  const prefix = parts.map((part) => `${part}/`).join('');
  return { scheme: 's3', url: `s3://${[bucket, ...parts].join('/')}`, bucket, prefix };
}

function parseFile(text: string): ArchiveLocation {
  if (!/^file:\/\/(localhost)?\//i.test(text)) {
    throw invalid('must be s3://bucket/prefix or file:///absolute/path');
  }
  let path: string;
  try {
    path = resolve(fileURLToPath(text));
  } catch {
    throw invalid('has invalid percent-encoding; write % as %25');
  }
  if (dirname(path) === path) throw invalid('must name a directory below the root');
  // Node.js drops the control characters at the end of a path, and 20.15 also drops the spaces.
  const url = pathToFileURL(path + sep).href.slice(0, -1);
  return { scheme: 'file', url, path };
}

function invalid(problem: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', `the archive URL ${problem}`);
}

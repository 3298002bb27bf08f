/** The configuration of the S3 client. The SDK resolves whatever is left unset here. */
import type { S3ClientConfig } from '@aws-sdk/client-s3';
import { parseBoolean } from '../../../common/parse/boolean.js';
import { LogLogError } from '../../../proto/errors.js';

export type Variables = Readonly<Record<string, string | undefined>>;

const connectTimeoutMs = 10_000;

/** A request fails when its connection carries no data for this long. */
const idleTimeoutMs = 30_000;

/** Signatures need a region even if the store has none. */
const customEndpointRegion = 'us-east-1';

const ignore = (): void => undefined;

/** Throws CONFIG_INVALID. */
export function s3Settings(variables: Variables): S3ClientConfig {
  const endpoint = endpointOf(variables);
  const credentials = credentialsOf(variables);
  const hasDefaultRegion = endpoint !== undefined && read(variables, 'AWS_PROFILE') === undefined;
  const region =
    read(variables, 'AWS_REGION') ??
    read(variables, 'AWS_DEFAULT_REGION') ??
    (hasDefaultRegion ? customEndpointRegion : undefined);
  return {
    ...(endpoint !== undefined && { endpoint }),
    ...(credentials !== undefined && { credentials }),
    ...(region !== undefined && { region }),
    forcePathStyle: flagOf(variables, 'AWS_S3_FORCE_PATH_STYLE') ?? endpoint !== undefined,
    // Many S3-compatible stores reject the SDK's trailing checksums. Uploads carry Content-MD5.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // S3Store retries, because the SDK cannot repeat a streamed upload or an interrupted download.
    maxAttempts: 1,
    requestHandler: { connectionTimeout: connectTimeoutMs, socketTimeout: idleTimeoutMs },
    // Without a logger, the SDK writes warnings to the console.
    logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  };
}

/** Values from secret files often end with a newline. An empty variable counts as unset. */
function read(variables: Variables, name: string): string | undefined {
  return variables[name]?.trim() || undefined;
}

function flagOf(variables: Variables, name: string): boolean | undefined {
  const text = read(variables, name);
  if (text === undefined) return undefined;
  const flag = parseBoolean(text);
  if (flag === undefined) throw new LogLogError('CONFIG_INVALID', `${name} must be true or false`);
  return flag;
}

function endpointOf(variables: Variables): string | undefined {
  if (flagOf(variables, 'AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') === true) return undefined;
  for (const name of ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL']) {
    const text = read(variables, name);
    if (text === undefined) continue;
    if (/^https?:\/\/[^@]+$/i.test(text) && URL.canParse(text)) return text;
    const reason = `${name} must be an http:// or https:// URL without credentials`;
    throw new LogLogError('CONFIG_INVALID', reason);
  }
  return undefined;
}

/** Keys in the environment take precedence over AWS_PROFILE, as in the AWS CLI. */
function credentialsOf(variables: Variables): S3ClientConfig['credentials'] {
  const accessKeyId = read(variables, 'AWS_ACCESS_KEY_ID');
  const secretAccessKey = read(variables, 'AWS_SECRET_ACCESS_KEY');
  const sessionToken = read(variables, 'AWS_SESSION_TOKEN');
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    const reason = 'set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither';
    throw new LogLogError('CONFIG_INVALID', reason);
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
}

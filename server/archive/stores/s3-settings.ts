/** The configuration of the S3 client. The SDK resolves whatever is left unset here. */
import type { S3ClientConfig } from '@aws-sdk/client-s3';
import { parseBoolean } from '../../../common/parse/boolean.js';
import type { ProviderSetting } from '../../../common/parse/provider-variables.js';
import { providerVariable } from '../../../common/parse/provider-variables.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Variables } from './s3-providers.js';
import { readVariable } from './s3-providers.js';

const connectTimeoutMs = 10_000;

/** A request fails when its connection carries no data for this long. */
export const idleTimeoutMs = 30_000;

/** Signatures need a region even if the store has none. */
const customEndpointRegion = 'us-east-1';

const ignore = (): void => undefined;

/** `provider` selects its variables in place of the AWS_* ones. Throws CONFIG_INVALID. */
export function s3Settings(variables: Variables, provider?: string): S3ClientConfig {
  return {
    ...(provider === undefined ? defaultAccess(variables) : providerAccess(variables, provider)),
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

function defaultAccess(variables: Variables): S3ClientConfig {
  const endpoint =
    flagOf(variables, 'AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') === true
      ? undefined
      : (endpointOf(variables, 'AWS_ENDPOINT_URL_S3') ?? endpointOf(variables, 'AWS_ENDPOINT_URL'));
  const credentials = credentialsOf(variables, (setting) => `AWS_${setting}`);
  const hasDefaultRegion =
    endpoint !== undefined && readVariable(variables, 'AWS_PROFILE') === undefined;
  const region =
    readVariable(variables, 'AWS_REGION') ??
    readVariable(variables, 'AWS_DEFAULT_REGION') ??
    (hasDefaultRegion ? customEndpointRegion : undefined);
  return {
    ...(endpoint !== undefined && { endpoint }),
    ...(credentials !== undefined && { credentials }),
    ...(region !== undefined && { region }),
    forcePathStyle: flagOf(variables, 'AWS_S3_FORCE_PATH_STYLE') ?? endpoint !== undefined,
  };
}

/** Leaves nothing for the SDK to resolve, which would send the key of one provider to another. */
function providerAccess(variables: Variables, provider: string): S3ClientConfig {
  const nameOf = (setting: ProviderSetting): string => providerVariable(provider, setting);
  const endpoint = endpointOf(variables, nameOf('ENDPOINT_URL'));
  const credentials = credentialsOf(variables, nameOf);
  const profile = readVariable(variables, nameOf('PROFILE'));
  const identity =
    credentials === undefined ? profile !== undefined && { profile } : { credentials };
  if (endpoint === undefined || identity === false) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `${nameOf('URL')} requires ${nameOf('ENDPOINT_URL')}, and ${nameOf('ACCESS_KEY_ID')} or ${nameOf('PROFILE')}`,
    );
  }
  return {
    endpoint,
    ...identity,
    region: readVariable(variables, nameOf('REGION')) ?? customEndpointRegion,
    forcePathStyle: flagOf(variables, nameOf('FORCE_PATH_STYLE')) ?? true,
  };
}

function flagOf(variables: Variables, name: string): boolean | undefined {
  const text = readVariable(variables, name);
  if (text === undefined) return undefined;
  const flag = parseBoolean(text);
  if (flag === undefined) throw new LogLogError('CONFIG_INVALID', `${name} must be true or false`);
  return flag;
}

function endpointOf(variables: Variables, name: string): string | undefined {
  const text = readVariable(variables, name);
  if (text === undefined || (/^https?:\/\/[^@]+$/i.test(text) && URL.canParse(text))) return text;
  const reason = `${name} must be an http:// or https:// URL without credentials`;
  throw new LogLogError('CONFIG_INVALID', reason);
}

/** Keys in the environment take precedence over a profile, as in the AWS CLI. */
function credentialsOf(
  variables: Variables,
  nameOf: (setting: ProviderSetting) => string,
): S3ClientConfig['credentials'] {
  const accessKeyId = readVariable(variables, nameOf('ACCESS_KEY_ID'));
  const secretAccessKey = readVariable(variables, nameOf('SECRET_ACCESS_KEY'));
  const sessionToken = readVariable(variables, nameOf('SESSION_TOKEN'));
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    const reason = `set both ${nameOf('ACCESS_KEY_ID')} and ${nameOf('SECRET_ACCESS_KEY')}, or neither`;
    throw new LogLogError('CONFIG_INVALID', reason);
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
}

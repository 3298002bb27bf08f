/**
 * Explains errors of the S3 client. Only their codes are used: messages and response bodies can quote
 * keys, session tokens and the output of credential programs.
 */
import type { ProviderSetting } from '../../../common/parse/provider-variables.js';
import { providerVariable } from '../../../common/parse/provider-variables.js';
import type { StoreOperation } from '../object-store.js';

export interface S3Failure {
  /** An S3 error code, a system error code or the name of the error's class. */
  readonly code: string;
  /** Undefined if there was no HTTP response. */
  readonly status: number | undefined;
}

const permissions: Readonly<Record<StoreOperation, string>> = {
  put: 's3:PutObject',
  get: 's3:GetObject',
  list: 's3:ListBucket',
  copy: 's3:GetObject, s3:PutObject, s3:GetObjectTagging and s3:PutObjectTagging',
  delete: 's3:DeleteObject',
};

/** Set by `failureOf`: S3 reports a missing KMS permission as AccessDenied. */
const kmsDenied = 'KMS.AccessDenied';

const rejectedCredentials = /^(InvalidAccessKeyId|SignatureDoesNotMatch|(Expired|Invalid)Token)$/;
const wrongRegion =
  /^(RegionMissing|PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocation)/;

/** The SDK found no credentials, or their source has failed. */
export const noCredentials = 'CredentialsProviderError';

function remedies(provider: string | undefined): (readonly [code: RegExp, remedy: string])[] {
  const name = (setting: ProviderSetting): string => variableOf(provider, setting);
  return [
    [/^NoSuchBucket$/, 'create the bucket or correct the URL'],
    [/^InvalidAccessKeyId$/, `check ${name('ACCESS_KEY_ID')}`],
    [/^SignatureDoesNotMatch$/, `check ${name('SECRET_ACCESS_KEY')}`],
    [/^(Expired|Invalid)Token$/, `renew the credentials and ${name('SESSION_TOKEN')}`],
    [/^RequestTimeTooSkewed$/, 'correct the system clock'],
    [/^BadDigest$/, 'the upload was corrupted in transit; check the network'],
    [
      /^InvalidObjectState$/,
      'the object is in an offline storage class such as Glacier; restore it in the bucket, and ' +
        'remove the lifecycle rule or archive tier that moved it',
    ],
    [/^KMS\.Throttling/, "raise the request quota of KMS, or enable the bucket's S3 Bucket Key"],
    [
      /^KMS\./,
      "check that the bucket's KMS key is enabled, and grant kms:GenerateDataKey and kms:Decrypt on it",
    ],
    [wrongRegion, `set ${name('REGION')} to the region of the bucket`],
    [
      /^CredentialsProviderError$/,
      `set ${name('ACCESS_KEY_ID')} and ${name('SECRET_ACCESS_KEY')}, or provide a profile or an IAM role`,
    ],
    [
      /CERT|^UNABLE_TO_VERIFY/,
      "check the endpoint's certificate, or add its CA to NODE_EXTRA_CA_CERTS",
    ],
  ];
}

export function variableOf(provider: string | undefined, setting: ProviderSetting): string {
  return provider === undefined ? `AWS_${setting}` : providerVariable(provider, setting);
}

export function failureOf(error: unknown): S3Failure {
  const { name, code, message, $metadata } = Object(error) as Partial<NodeJS.ErrnoException> & {
    readonly $metadata?: { readonly httpStatusCode?: number };
  };
  const status = $metadata?.httpStatusCode;
  if (message?.startsWith('Region is missing') === true) return { code: 'RegionMissing', status };
  const word = code ?? name ?? '';
  if (word === 'AccessDenied' && /\bkms:[A-Z]/.test(message ?? ''))
    return { code: kmsDenied, status };
  return { code: /^[\w.]{1,64}$/.test(word) ? word : 'Error', status };
}

/** Whether an immediate retry can succeed. A timeout has already taken too long for one. */
export function isTransient({ code, status = 0 }: S3Failure): boolean {
  const codes = ['ECONNRESET', 'EPIPE', 'EAI_AGAIN', 'BadDigest', 'RequestTimeout'];
  return status >= 500 || status === 429 || codes.includes(code);
}

/** Whether other credentials might be accepted. Stores differ in the code for a revoked key. */
export function isRejection({ code, status }: S3Failure): boolean {
  return (
    status === 401 || status === 403 || code === noCredentials || rejectedCredentials.test(code)
  );
}

/** Whether the request fails until the configuration, the permissions or the bucket change. */
export function isPermanent(failure: S3Failure): boolean {
  const { code } = failure;
  const isUnusable = /^(NoSuchBucket|KMS\.(Disabled|NotFound|KMSInvalidState).*)$/.test(code);
  return isRejection(failure) || isUnusable || wrongRegion.test(code);
}

export function explain(
  operation: StoreOperation,
  { code, status }: S3Failure,
  provider: string | undefined,
): string {
  const remedy =
    remedies(provider).find(([pattern]) => pattern.test(code))?.[1] ??
    (status === 401 || status === 403
      ? `check the credentials and grant ${permissions[operation]}`
      : `check the object store, the network and ${variableOf(provider, 'ENDPOINT_URL')}`);
  return `${code}${status === undefined ? '' : ` (HTTP ${status})`}; ${remedy}`;
}

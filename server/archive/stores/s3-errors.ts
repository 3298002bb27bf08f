/**
 * Explains errors of the S3 client. Only their codes are used: messages and response bodies can quote
 * keys, session tokens and the output of credential programs.
 */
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
  copy: 's3:GetObject and s3:PutObject',
  delete: 's3:DeleteObject',
};

const remedies: readonly (readonly [code: RegExp, remedy: string])[] = [
  [/^NoSuchBucket$/, 'create the bucket or correct the URL'],
  [/^InvalidAccessKeyId$/, 'check AWS_ACCESS_KEY_ID'],
  [/^SignatureDoesNotMatch$/, 'check AWS_SECRET_ACCESS_KEY'],
  [/^(Expired|Invalid)Token$/, 'renew the credentials and AWS_SESSION_TOKEN'],
  [/^RequestTimeTooSkewed$/, 'correct the system clock'],
  [/^BadDigest$/, 'the upload was corrupted in transit; check the network'],
  [
    /^(RegionMissing|PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocation)/,
    'set AWS_REGION to the region of the bucket',
  ],
  [
    /^CredentialsProviderError$/,
    'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or provide a profile or an IAM role',
  ],
  [
    /CERT|^UNABLE_TO_VERIFY/,
    "check the endpoint's certificate, or add its CA to NODE_EXTRA_CA_CERTS",
  ],
];

export function failureOf(error: unknown): S3Failure {
  const { name, code, message, $metadata } = Object(error) as Partial<NodeJS.ErrnoException> & {
    readonly $metadata?: { readonly httpStatusCode?: number };
  };
  const status = $metadata?.httpStatusCode;
  if (message?.startsWith('Region is missing') === true) return { code: 'RegionMissing', status };
  const word = code ?? name ?? '';
  return { code: /^[\w.]{1,64}$/.test(word) ? word : 'Error', status };
}

/** Whether an immediate retry can succeed. A timeout has already taken too long for one. */
export function isTransient({ code, status = 0 }: S3Failure): boolean {
  const codes = ['ECONNRESET', 'EPIPE', 'EAI_AGAIN', 'BadDigest', 'RequestTimeout'];
  return status >= 500 || status === 429 || codes.includes(code);
}

export function explain(operation: StoreOperation, { code, status }: S3Failure): string {
  const remedy =
    remedies.find(([pattern]) => pattern.test(code))?.[1] ??
    (status === 403
      ? `check the credentials and grant ${permissions[operation]}`
      : 'check the object store, the network and AWS_ENDPOINT_URL');
  return `${code}${status === undefined ? '' : ` (HTTP ${status})`}; ${remedy}`;
}

/** SeaweedFS as a real S3 server on loopback. `weed` is in the conda-forge package seaweedfs. */
import { S3 } from '@aws-sdk/client-s3';
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { devNull } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { s3Settings } from '../../server/archive/stores/s3-settings.js';
import { readText } from '../project/repository.js';
import { until } from './embedded-cluster.js';
import { freeBasePort } from './ports.js';
import { owned } from './processes.js';
import { temporaryDirectory } from './temporary.js';

export const bucket = 'example-bucket';

/** deploy/archive-policy.json grants access to this prefix. */
export const archiveUrl = `s3://${bucket}/loglog`;

export const permissions = ['ListBucket', 'GetObject', 'PutObject', 'DeleteObject'] as const;

/** `node` has the policy in deploy/. The `without` users lack one of its permissions. */
export type S3User = 'admin' | 'node' | `without${(typeof permissions)[number]}`;

const restrictedUsers = ['node', ...permissions.map((action) => `without${action}`)];

export const secretKey = 'secret-of-the-tests';

/** The reason to skip tests, or false. */
export const withoutSeaweed: string | false =
  spawnSync('sh', ['-c', 'command -v weed']).status !== 0 && 'SeaweedFS (weed) is not installed';

/** Static credentials and a loopback endpoint, so that the SDK consults nothing else. */
export function s3Variables(endpoint: string, user: S3User = 'node'): Record<string, string> {
  assert.equal(new URL(endpoint).hostname, localHost, 'tests use only loopback endpoints');
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: `key-${user}`,
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  };
}

/** Replaces all AWS variables of this process and of the processes that it starts from now on. */
export function useEndpoint(endpoint: string, user?: S3User): void {
  const variables = s3Variables(endpoint, user);
  for (const name of Object.keys(process.env))
    if (/^(AWS|LOGLOG_S3)_/.test(name)) delete process.env[name];
  Object.assign(process.env, variables);
}

export interface Seaweed {
  readonly endpoint: string;
  readonly admin: S3;
}

/**
 * Starts a server with one bucket, and calls `useEndpoint`. For its first 15 seconds SeaweedFS delays
 * all but tiny uploads, so a measurement must wait for one.
 */
export async function startSeaweed(t: Pick<Test, 'teardown'>): Promise<Seaweed> {
  const directory = await temporaryDirectory(t);
  const services = ['s3', 'master', 'volume', 'filer'];
  const port = await freeBasePort(services.length);
  const endpoint = `http://${localHost}:${port}`;
  useEndpoint(endpoint);
  writeFileSync(join(directory, 'users.json'), JSON.stringify(users()));
  const flags = [
    `-dir=${directory}`,
    `-ip=${localHost}`,
    `-ip.bind=${localHost}`,
    ...services.flatMap((name, index) => [
      `-${name}.port=${port + 10 * index}`,
      `-${name}.port.grpc=${port + 10 * index + 1}`,
    ]),
    '-master.telemetry=false',
    '-master.peers=none',
    '-volume.max=100',
    '-volume.preStopSeconds=0',
    '-volume.minFreeSpace=0',
    '-filer.localSocket=filer.sock',
    '-s3',
    '-s3.config=users.json',
    '-s3.port.iceberg=0',
    '-s3.localSocket=s3.sock',
  ];
  const logFile = join(directory, 'weed.log');
  const log = openSync(logFile, 'w');
  // SeaweedFS would make an administrator of the credentials in its environment.
  const env = { PATH: process.env['PATH'], HOME: directory, AWS_EC2_METADATA_DISABLED: 'true' };
  const args = ['-logtostderr', 'server', ...flags];
  // No flag moves these sockets, and a killed server leaves them behind.
  const sockets = services.map(
    (name, index) => `/tmp/seaweedfs-${name}-grpc-${port + 10 * index + 1}.sock`,
  );
  t.teardown(() => sockets.forEach((path) => rmSync(path, { force: true })));
  owned(t, spawn('weed', args, { cwd: directory, env, stdio: ['ignore', log, log] }));
  closeSync(log);
  const admin = new S3(s3Settings(s3Variables(endpoint, 'admin')));
  t.teardown(() => admin.destroy());
  await until('SeaweedFS to accept an upload', async () => {
    await admin.createBucket({ Bucket: bucket }).catch(() => undefined);
    return admin
      .putObject({ Bucket: bucket, Key: 'ready', Body: 'yes' })
      .then(Boolean, () => false);
  }).catch((cause: unknown) => {
    throw new Error(`SeaweedFS did not start:\n${readFileSync(logFile, 'utf8')}`, { cause });
  });
  await admin.putBucketPolicy({ Bucket: bucket, Policy: JSON.stringify(bucketPolicy()) });
  return { endpoint, admin };
}

function users(): object {
  const identities = ['admin', ...restrictedUsers].map((name) => ({
    name,
    credentials: [{ accessKey: `key-${name}`, secretKey }],
    actions: name === 'admin' ? ['Admin'] : [],
  }));
  return { identities };
}

/** SeaweedFS 4.18 ignores user policies in its configuration file, so they become a bucket policy. */
function bucketPolicy(): object {
  const policy = JSON.parse(readText('deploy/archive-policy.json')) as {
    readonly Statement: readonly { readonly Action: readonly string[] }[];
  };
  const ofBucket = policy.Statement.filter(({ Action }) => Action[0]?.startsWith('s3:'));
  const Statement = restrictedUsers.flatMap((user) =>
    ofBucket.map((statement) => ({
      ...statement,
      Principal: `arn:aws:iam::000000000000:user/${user}`,
      Action: statement.Action.filter((action) => action.replace('s3:', 'without') !== user),
    })),
  );
  return { ...policy, Statement };
}

/** An object store in an S3 bucket. The SDK is an optional peer dependency. */
import type * as Sdk from '@aws-sdk/client-s3';
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '../../../common/clock.js';
import type { ArchiveLocation } from '../../../common/parse/archive-url.js';
import { systemClock } from '../../../common/system.js';
import { LogLogError } from '../../../proto/errors.js';
import type { ByteRange, ObjectStore, StoredObject, StoreOperation } from '../object-store.js';
import { byName, missingObject, storeFailure, storeRefusal } from '../object-store.js';
import { runStoreCall } from '../store-call.js';
import { timeIdleBodies } from './s3-body.js';
import {
  explain,
  failureOf,
  isPermanent,
  isRejection,
  isTransient,
  noCredentials,
  variableOf,
} from './s3-errors.js';
import type { Variables } from './s3-providers.js';
import { providerOf } from './s3-providers.js';
import { s3Settings } from './s3-settings.js';

type S3Location = Extract<ArchiveLocation, { scheme: 's3' }>;

/** Limits a request that transfers no part of an object, including its retries. */
const timeoutMs = 15 * 60_000;

const retryDelaysMs = [100, 400] as const;

/** An upload hashes or sends this much at a time. */
const sliceBytes = 128 * 1024;

const turnMsMax = 10;

/** Loading credentials can run a program or call a token service. */
const reloadIntervalMsMin = 1000;

/** The start of the peer range in package.json. */
const oldestSdk = '3.901.0';

interface S3Parts {
  readonly sdk: typeof Sdk;
  readonly settings: Sdk.S3ClientConfig;
  /** Undefined if the AWS_* variables apply. */
  readonly provider: string | undefined;
  readonly clock: Clock;
}

export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #location: S3Location;
  readonly #parts: S3Parts;
  #client: Sdk.S3;
  #reloadedMs = -Infinity;
  #hasSucceeded = false;

  /** Throws CONFIG_INVALID. */
  static async open(
    location: S3Location,
    variables: Variables,
    clock: Clock = systemClock,
  ): Promise<S3Store> {
    const provider = providerOf(location.url, variables);
    const settings = s3Settings(variables, provider);
    return new S3Store(location, { sdk: await loadSdk(), settings, provider, clock });
  }

  private constructor(location: S3Location, parts: S3Parts) {
    this.url = location.url;
    this.#location = location;
    this.#parts = parts;
    this.#client = newClient(parts);
  }

  async put(name: string, parts: readonly Buffer[], signal?: AbortSignal): Promise<void> {
    const hash = createHash('md5');
    for await (const slice of slicesOf(parts)) hash.update(slice);
    const input = {
      ...this.#address(name),
      ContentMD5: hash.digest('base64'),
      ContentLength: parts.reduce((sum, { length }) => sum + length, 0),
    };
    await this.#request('put', name, signal, (client, abortSignal, onProgress) => {
      // The SDK would hash a buffer for the signature, in one turn. It does not hash a stream.
      // For an empty stream, some releases wait for a 100 Continue that never comes, and leak the socket.
      const body = input.ContentLength > 0 && { Body: Readable.from(slicesOf(parts, onProgress)) };
      return client.putObject({ ...input, ...body }, { abortSignal });
    });
  }

  get(name: string, range?: ByteRange, signal?: AbortSignal): Promise<Buffer | undefined> {
    const input = {
      ...this.#address(name),
      Range: range && `bytes=${range.position}-${range.position + range.length - 1}`,
    };
    return this.#request('get', name, signal, async (client, abortSignal, onProgress) => {
      try {
        const { Body, ContentLength, ContentRange } = await client.getObject(input, {
          abortSignal,
        });
        const bytes = await collect(Body as Readable, ContentLength, range?.into, onProgress);
        if (range === undefined || ContentRange !== undefined) return bytes;
        // HTTP allows a server to ignore the range.
        return Buffer.from(bytes.subarray(range.position, range.position + range.length));
      } catch (error) {
        const { code, status } = failureOf(error);
        if (code === 'NoSuchKey') return undefined;
        if (status === 416) return Buffer.alloc(0);
        throw error;
      }
    });
  }

  async list(prefix: string, signal?: AbortSignal): Promise<StoredObject[]> {
    const { Bucket, Key: Prefix } = this.#address(prefix);
    const objects: StoredObject[] = [];
    for (let token: string | undefined; ;) {
      const input = { Bucket, Prefix, ContinuationToken: token };
      const page = await this.#request('list', prefix, signal, (client, abortSignal) =>
        client.listObjectsV2(input, { abortSignal }),
      );
      for (const { Key = '', Size: size = 0 } of page.Contents ?? []) {
        objects.push({ name: Key.slice(this.#location.prefix.length), size });
      }
      if (page.IsTruncated === false) return objects.sort(byName);
      if (!page.NextContinuationToken || page.NextContinuationToken === token) {
        const endpoint = variableOf(this.#parts.provider, 'ENDPOINT_URL');
        const reason = `the reply is not a complete S3 listing; check ${endpoint}`;
        throw storeFailure('list', `${this.url}/${prefix}`, reason);
      }
      token = page.NextContinuationToken;
    }
  }

  async copy(from: string, to: string, signal?: AbortSignal): Promise<void> {
    const { Bucket, Key } = this.#address(from);
    const CopySource = [Bucket, ...Key.split('/')].map(encodeURIComponent).join('/');
    try {
      const { CopyObjectResult } = await this.#request(
        'copy',
        from,
        signal,
        (client, abortSignal) =>
          client.copyObject({ ...this.#address(to), CopySource }, { abortSignal }),
      );
      // S3 sends status 200 before it copies, so only the body confirms the copy.
      if (!CopyObjectResult?.ETag) {
        const endpoint = variableOf(this.#parts.provider, 'ENDPOINT_URL');
        const reason = `the reply has no ETag, so the copy is not confirmed; check ${endpoint}`;
        throw storeFailure('copy', `${this.url}/${from}`, reason);
      }
    } catch (error) {
      // Stores differ in the error that they return for a missing source.
      const source = await this.get(from, { position: 0, length: 1 }, signal);
      throw source === undefined ? missingObject(this, from) : error;
    }
  }

  async delete(name: string, signal?: AbortSignal): Promise<void> {
    await this.#request('delete', name, signal, (client, abortSignal) =>
      client.deleteObject(this.#address(name), { abortSignal }).catch((error: unknown) => {
        if (failureOf(error).code !== 'NoSuchKey') throw error;
      }),
    );
  }

  async isVersioned(signal?: AbortSignal): Promise<boolean> {
    const { Status } = await this.#request('list', '', signal, (client, abortSignal) =>
      client.getBucketVersioning({ Bucket: this.#location.bucket }, { abortSignal }),
    );
    // A bucket keeps its versions while versioning is suspended.
    return Status !== undefined;
  }

  close(): void {
    this.#client.destroy();
  }

  #address(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: this.#location.prefix + name };
  }

  #request<T>(
    operation: StoreOperation,
    name: string,
    signal: AbortSignal | undefined,
    send: (client: Sdk.S3, signal: AbortSignal, onProgress: () => void) => Promise<T>,
  ): Promise<T> {
    const url = `${this.url}/${name}`;
    const { clock, provider } = this.#parts;
    return runStoreCall(
      clock,
      { operation, url, timeoutMs, signal },
      async (aborted, onProgress) => {
        let hasReloaded = false;
        for (let retries = 0; ;) {
          const client = this.#client;
          try {
            const result = await send(client, aborted, onProgress);
            this.#hasSucceeded = true;
            return result;
          } catch (error) {
            const failure = failureOf(error);
            if (isRejection(failure) && !hasReloaded && this.#reloadCredentials(client)) {
              hasReloaded = true;
              continue;
            }
            const reason = explain(operation, failure, provider);
            // A source of credentials that has worked before is probably having an outage.
            const isSourceDown = failure.code === noCredentials && this.#hasSucceeded;
            if (isPermanent(failure) && !isSourceDown) throw storeRefusal(operation, url, reason);
            const delayMs = isTransient(failure) ? retryDelaysMs[retries++] : undefined;
            if (delayMs === undefined) throw storeFailure(operation, url, reason);
            await sleep(delayMs, undefined, { signal: aborted });
          }
        }
      },
    );
  }

  /** Returns whether there is a newer client than `rejected`. A client keeps credentials until they expire. */
  #reloadCredentials(rejected: Sdk.S3): boolean {
    if (this.#client !== rejected) return true;
    const { settings, clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (settings.credentials !== undefined || nowMs - this.#reloadedMs < reloadIntervalMsMin)
      return false;
    this.#reloadedMs = nowMs;
    // The clients share their connections, so requests in progress continue and `close` ends them all.
    const { requestHandler } = rejected.config;
    this.#client = newClient({ ...this.#parts, settings: { ...settings, requestHandler } });
    return true;
  }
}

function newClient({ sdk, settings, clock }: S3Parts): Sdk.S3 {
  // The client passes this on to its credential providers, which otherwise read each file once per process.
  const uncached = { ...settings, ignoreCache: true };
  const client = new sdk.S3(uncached);
  // Early releases take the options of the handler for the handler itself.
  if (!('handle' in client.config.requestHandler))
    throw sdkError(`version ${oldestSdk} or later of the AWS SDK`);
  timeIdleBodies(client, clock);
  return client;
}

/** Copies each chunk as it arrives, so that chunks do not survive into the old generation of the heap. */
async function collect(
  body: Readable,
  length: number | undefined,
  into: Buffer | undefined,
  onProgress: () => void,
): Promise<Buffer> {
  body.on('data', onProgress);
  if (length === undefined) return Buffer.concat(await body.toArray());
  const bytes = into !== undefined && length <= into.length ? into : Buffer.allocUnsafeSlow(length);
  let filled = 0;
  await finished(body.on('data', (chunk: Buffer) => (filled += chunk.copy(bytes, filled))));
  return bytes.subarray(0, filled);
}

/**
 * Each turn of the event loop gives the upload as much time as other work took in the last. An upload
 * thus barely delays appends on a quiet node, and is not starved on a busy one.
 */
async function* slicesOf(parts: readonly Buffer[], onTaken?: () => void): AsyncGenerator<Buffer> {
  let turnEndMs = 0;
  for (const part of parts) {
    for (let at = 0; at < part.length; at += sliceBytes) {
      yield part.subarray(at, at + sliceBytes);
      onTaken?.();
      const pausedMs = performance.now();
      if (pausedMs < turnEndMs) continue;
      await nextTurn();
      const resumedMs = performance.now();
      turnEndMs = resumedMs + Math.min(resumedMs - pausedMs, turnMsMax);
    }
  }
}

async function loadSdk(): Promise<typeof Sdk> {
  // Bundlers treat an import in a try block as optional.
  try {
    return await import('@aws-sdk/client-s3');
  } catch (cause) {
    throw sdkError('the AWS SDK', cause);
  }
}

function sdkError(requirement: string, cause?: unknown): LogLogError {
  // AWS has announced that releases of the SDK after this date require Node.js 22.
  const before = process.versions.node.startsWith('20.') ? ' --before=2027-01-01' : '';
  return new LogLogError(
    'CONFIG_INVALID',
    `an s3:// archive requires ${requirement}; run 'npm install${before} @aws-sdk/client-s3@latest', ` +
      'with --global if LogLog is installed globally',
    { cause },
  );
}

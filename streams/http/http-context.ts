/** What the HTTP handlers of one `Streams` share, and the application's authorization. */
import type { IncomingMessage } from 'node:http';
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import { isPrivate } from '../state/private-streams.js';
import { Rejected } from '../state/rejected.js';
import type { StreamService } from '../service/stream-service.js';
import { fetchRequestOf } from './fetch-request.js';
import type { HttpMemory } from './http-memory.js';

/** One action of an HTTP request, which the option `authorize` allows or denies. A request can have several. */
export interface StreamAccess {
  /**
   * The operation that the request would perform. Closing a stream also needs `create`, trimming it `delete`, initial
   * content `append`, and a fork `read` on its source.
   */
  readonly action: 'create' | 'append' | 'read' | 'delete' | 'list';
  /**
   * The stream's path relative to `base`, percent-encoded as it was when the stream was created. For `list`, it is the
   * prefix, and then the path of each stream that was found.
   */
  readonly path: string;
  /** For `create`, the stream to fork from. */
  readonly source?: string | undefined;
  /** The request's headers, with lower-case names. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** The Node.js request, which also has the client's certificate. With `streams.fetch`, its socket is unconnected. */
  readonly request: IncomingMessage;
  /** The argument of `streams.fetch`, if the request came that way. */
  readonly fetchRequest?: Request;
}

/**
 * The result of `authorize`. True allows the request, and `public` also lets shared caches store the response to a
 * read.
 */
export type Permission = boolean | 'public';

export interface HttpContext {
  readonly service: StreamService;
  readonly memory: HttpMemory;
  readonly longPollMs: number;
  readonly catchUpBytesMax: number;
  /** Without a rule, no handler can be created. */
  readonly authorize: ((access: StreamAccess) => Permission | Promise<Permission>) | undefined;
  readonly logger: Logger | undefined;
}

export function accessOf(
  request: IncomingMessage,
  action: StreamAccess['action'],
  path: string,
): StreamAccess {
  const access = { action, path, headers: request.headers, request };
  const fetchRequest = fetchRequestOf(request);
  return fetchRequest === undefined ? access : { ...access, fetchRequest };
}

/** Throws 429 if the rule reports an exceeded quota. */
export async function permissionFor(
  context: HttpContext,
  access: StreamAccess,
): Promise<Permission> {
  if (isPrivate(access.path) || isPrivate(access.source ?? '')) return false;
  try {
    return (await context.authorize?.(access)) ?? false;
  } catch (error) {
    const isOverQuota = error instanceof LogLogError && error.code === 'RESOURCE_EXHAUSTED';
    throw isOverQuota ? new Rejected('RESOURCE_EXHAUSTED', error.message) : error;
  }
}

/**
 * Throws 403 if the access is denied. Every falsy result denies, such as `undefined` from an optional chain. `neededBy`
 * names the part of the request that needs an action which its method does not imply.
 */
export async function demand(
  context: HttpContext,
  access: StreamAccess,
  neededBy?: string,
): Promise<Permission> {
  const permission = await permissionFor(context, access);
  if (permission) return permission;
  const reason =
    neededBy === undefined ? '' : `, which authorize or the access file must allow for ${neededBy}`;
  throw new Rejected(
    'PERMISSION_DENIED',
    `permission denied for action '${access.action}'${reason}`,
  );
}

/** Throws CONFIG_INVALID, so that streams are never published by omission. */
export function checkHasRule({ authorize }: HttpContext, call: string): void {
  if (authorize !== undefined) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    `streams.${call} needs an access rule; pass authorize to the call of open or Streams.open that returned these streams, ` +
      "such as authorize: ({ action, path }) => action === 'read' && path.startsWith('public/'); " +
      'to let every request read, change and delete every stream, pass authorize: () => true',
  );
}

/** What the HTTP handlers of one `Streams` share, and the application's authorization. */
import type { IncomingMessage } from 'node:http';
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import { isPrivate } from '../state/private-streams.js';
import { Rejected } from '../state/rejected.js';
import type { StreamService } from '../service/stream-service.js';
import { fetchRequestOf } from './fetch-request.js';
import type { HttpMemory } from './http-memory.js';

/** The HTTP request that the option `authorize` allows or denies. */
export interface StreamAccess {
  /** The operation that the request would perform. */
  readonly action: 'create' | 'append' | 'read' | 'delete' | 'list';
  /**
   * The stream's path relative to `base`, percent-encoded as it was when the stream was created. For `list`, it is the
   * prefix.
   */
  readonly path: string;
  /** The stream to fork from. */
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
  /** Undefined allows everything but private streams. A hot reload replaces it. */
  authorize: ((access: StreamAccess) => Permission | Promise<Permission>) | undefined;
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

export function permissionFor(
  context: HttpContext,
  access: StreamAccess,
): Permission | Promise<Permission> {
  if (isPrivate(access.path) || isPrivate(access.source ?? '')) return false;
  return context.authorize === undefined || context.authorize(access);
}

/** Throws 403 if the access is denied. Every falsy result denies, such as `undefined` from an optional chain. */
export async function demand(context: HttpContext, access: StreamAccess): Promise<Permission> {
  let permission: Permission;
  try {
    permission = await permissionFor(context, access);
  } catch (error) {
    const isOverQuota = error instanceof LogLogError && error.code === 'RESOURCE_EXHAUSTED';
    throw isOverQuota ? new Rejected('RESOURCE_EXHAUSTED', error.message) : error;
  }
  if (!permission)
    throw new Rejected('PERMISSION_DENIED', `permission denied for action '${access.action}'`);
  return permission;
}

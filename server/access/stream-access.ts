/** The same rights for named streams over HTTP. */
import type { IncomingMessage } from 'node:http';
import { Http2ServerRequest } from 'node:http2';
import type { Socket } from 'node:net';
import { LogLogError } from '../../proto/errors.js';
import type { Right } from './client-rules.js';
import type { Access } from './access.js';
import type { Allowed } from './principal.js';

/** As `Streams.open` asks about a request. */
export interface StreamRequest {
  readonly action: 'create' | 'append' | 'read' | 'delete' | 'list';
  readonly path: string;
  readonly request: IncomingMessage;
}

const needed: Readonly<Record<StreamRequest['action'], Right>> = {
  create: 'append',
  append: 'append',
  delete: 'delete',
  read: 'read',
  list: 'read',
};

/** For the option `authorize` of `Streams.open`. */
export function authorizeWith(
  access: Access,
  onAllowed?: (asked: StreamRequest, allowed: Allowed) => void,
): (asked: StreamRequest) => Promise<boolean> {
  return async (asked) => {
    const { action, path, request } = asked;
    // A cancelled HTTP/2 request has lost its connection.
    if (request instanceof Http2ServerRequest && request.stream.destroyed) return false;
    try {
      const principal = await access.identify({
        socket: connectionOf(request),
        authorization: request.headers.authorization,
      });
      // A listing needs the permission for every name that starts with its prefix.
      const name = action === 'list' ? `${path}*` : path;
      // A JWT may have the common scope `delete` for another service, so that alone grants nothing.
      if (action === 'delete') principal.demandNamed('delete a stream', 'append', name);
      const allowed = principal.demandNamed(`${action} a stream`, needed[action], name);
      onAllowed?.(asked, allowed);
      return true;
    } catch (error) {
      if (error instanceof LogLogError && isDenial(error)) return false;
      throw error;
    }
  };
}

/** With HTTP/2, `request.socket` is a new object for each request, and would count against the connection limit. */
function connectionOf(request: IncomingMessage | Http2ServerRequest): Socket {
  const session = request instanceof Http2ServerRequest ? request.stream.session : undefined;
  return session?.socket ?? request.socket;
}

function isDenial({ code }: LogLogError): boolean {
  return code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED';
}

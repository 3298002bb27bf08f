/** The Durable Streams protocol: from a request to its response. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import { isPlainName } from '../../common/stream-names.js';
import { LogLogError } from '../../proto/errors.js';
import { jsonDepthMax, withoutByteOrderMark } from '../json-messages.js';
import { checkJson } from '../json-syntax.js';
import type { Reply } from '../rejected.js';
import { Rejected } from '../rejected.js';
import type { CreateCommand } from '../stream-command.js';
import { isJson } from '../stream-record.js';
import type { Gateway, StreamAccess } from './gateway.js';
import type { AllowedOrigins } from './origins.js';
import { allowedMethods, applyCors, preflight, requestOrigin } from './origins.js';
import { appendCommand, contentOf, createCommand, pathBelow } from './request-headers.js';
import type { Answer } from './responses.js';
import { answerOf, send } from './responses.js';
import { reconnectLater } from './sse.js';
import { list } from './stream-list.js';
import type { ReadRequest } from './stream-reads.js';
import { head, read } from './stream-reads.js';

/** A request listener for `node:http`, `node:https`, `node:http2`, and frameworks built on them. */
export type RequestHandler = (
  request: IncomingMessage | Http2ServerRequest,
  response: ServerResponse | Http2ServerResponse,
) => void;

const actions = {
  GET: 'read',
  HEAD: 'read',
  PUT: 'create',
  POST: 'append',
  DELETE: 'delete',
} as const;

interface StreamRequest {
  readonly gateway: Gateway;
  readonly base: string;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export function requestHandler(
  gateway: Gateway,
  base: string,
  origins: AllowedOrigins | undefined,
): RequestHandler {
  const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    let answer: Answer | undefined;
    try {
      applyCors(request, response, origins);
      answer = await answerTo({ gateway, base, request, response });
    } catch (error) {
      // The client has disconnected.
      if (request.errored) return;
      const reply = replyToError(gateway, error);
      const isTemporary = reply.status === 429 || reply.status === 503;
      answer =
        isTemporary && isSseReconnect(request) ? reconnectLater : answerOf(gateway.store, reply);
    }
    if (answer !== undefined && !response.headersSent) return send(response, answer);
  };
  // The compatibility API of node:http2 has everything that the handler uses.
  return (request, response) => {
    // Destroying the response with an error tells the client that the body is incomplete.
    respond(request as IncomingMessage, response as ServerResponse).catch((error: Error) =>
      response.destroy(error),
    );
  };
}

/** A path without a query, escapes or dot segments, which URL parsing would leave unchanged. */
const plainPath = /^(?:\/[\w-][\w.-]*)+$/;

/** Express removes the mount path from `url`. */
function targetOf(request: IncomingMessage): string {
  return (request as { originalUrl?: string }).originalUrl ?? request.url ?? '';
}

function urlOf(request: IncomingMessage): URL {
  try {
    return new URL(targetOf(request), requestOrigin(request));
  } catch {
    throw new Rejected(400, 'invalid request URL or Host header');
  }
}

function isSseReconnect(request: IncomingMessage): boolean {
  const { method, headers } = request;
  return (
    method === 'GET' &&
    'last-event-id' in headers &&
    urlOf(request).searchParams.get('live') === 'sse'
  );
}

async function answerTo(given: StreamRequest): Promise<Answer | undefined> {
  const { gateway, base, request } = given;
  const { method = '', headers } = request;
  if (method === 'OPTIONS') return preflight(request);
  const target = targetOf(request);
  const name = pathBelow(base, plainPath.test(target) ? target : urlOf(request).pathname);
  if (name === undefined) throw new Rejected(404, `not found; streams are served under ${base}/`);
  if (name === '') {
    if (method === 'GET' || method === 'HEAD')
      return list(gateway, request, urlOf(request).searchParams);
    return { status: 405, headers: { allow: 'GET, HEAD, OPTIONS' } };
  }
  if (!isMethod(method)) return { status: 405, headers: { allow: allowedMethods } };
  const path = isPlainName(name) ? name : await gateway.resolve(name);
  const access: StreamAccess = { action: actions[method], path, headers, request };
  if (method === 'PUT') return create(given, access);
  const permission = await gateway.authorize(access);
  if (path.startsWith('__ds')) await checkNotReserved(gateway, path);
  if (method === 'POST') return answerOf(gateway.store, await append(given, path));
  const reading: ReadRequest = { ...given, query: urlOf(request).searchParams, access, permission };
  switch (method) {
    case 'GET':
      return read(reading);
    case 'HEAD':
      return head(reading);
    case 'DELETE':
      return answerOf(gateway.store, await gateway.submit({ op: 'delete', path }));
  }
}

async function create(given: StreamRequest, access: StreamAccess): Promise<Answer> {
  const { gateway, base, request } = given;
  const url = urlOf(request);
  const requested = createCommand(request, base, access.path);
  const source = requested.source && (await gateway.resolve(requested.source));
  const command = { ...requested, source };
  await gateway.authorize({ ...access, source });
  await checkNotReserved(gateway, access.path);
  return gateway.bodies.with(request, async (body) => {
    const reply = await gateway.submit(command, await initialContent(gateway, command, body));
    const answer = answerOf(gateway.store, reply);
    if (reply.stream === undefined || reply.status >= 300) return answer;
    const location = reply.status === 201 && { location: url.origin + url.pathname };
    const type = { 'content-type': reply.stream.contentType };
    return { ...answer, headers: { ...answer.headers, ...type, ...location } };
  });
}

/** A fork without Content-Type inherits it. The state machine then splits the JSON, but enforces no limits. */
async function initialContent(
  gateway: Gateway,
  { contentType, source }: CreateCommand,
  body: Buffer,
): Promise<Buffer> {
  const inherits = contentType === undefined && source !== undefined;
  if (!inherits || body.length === 0) return contentOf(body, contentType);
  if (!isJson((await gateway.find(source))?.contentType ?? '')) return body;
  const text = withoutByteOrderMark(body);
  checkJson(text, jsonDepthMax);
  return text;
}

/** Section 6 of the protocol reserves `__ds`. Streams that an earlier release created there remain usable. */
async function checkNotReserved(gateway: Gateway, path: string): Promise<void> {
  if (!/^__ds(\/|$)/.test(path) || (await gateway.find(path)) !== undefined) return;
  throw new Rejected(
    501,
    'the prefix __ds is reserved for subscriptions, which this server does not implement; use another path for streams',
  );
}

function append({ gateway, request }: StreamRequest, path: string): Promise<Reply> {
  return gateway.bodies.with(request, (body) => {
    const command = appendCommand(request, path, body.length === 0);
    const bytes = contentOf(body, command.contentType);
    if (body.length > 0 && bytes.length === 0) {
      throw new Rejected(400, 'an append requires at least one message, got an empty array');
    }
    return gateway.append(command, bytes);
  });
}

function isMethod(method: string): method is keyof typeof actions {
  return Object.hasOwn(actions, method);
}

function replyToError({ parts }: Gateway, error: unknown): Reply {
  if (error instanceof Rejected) return error.reply;
  if (error instanceof LogLogError) {
    parts.logger?.warn({ code: error.code, reason: error.message }, 'stream request failed');
    return { status: 503, message: `${error.code}: ${error.message}` };
  }
  parts.logger?.error({ err: error }, 'stream request failed');
  return { status: 500, message: 'internal server error; see the server log' };
}

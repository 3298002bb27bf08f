/** The Durable Streams protocol: from a request to its response. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { LogLogError } from '../../proto/errors.js';
import { Rejected } from '../rejected.js';
import type { Gateway, StreamAccess } from './gateway.js';
import { appendCommand, contentOf, createCommand, pathBelow } from './request-headers.js';
import type { Answer } from './responses.js';
import { answerOf, preflight, send } from './responses.js';
import type { ReadRequest } from './stream-reads.js';
import { head, list, read } from './stream-reads.js';

/** For `http.createServer`, and for frameworks on top of it. */
export type RequestHandler = (request: IncomingMessage, response: ServerResponse) => void;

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
  readonly url: URL;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export function requestHandler(gateway: Gateway, base: string): RequestHandler {
  return (request, response) => {
    // Express takes away the beginning of `url` where the handler is mounted.
    const { originalUrl = request.url ?? '' } = request as { originalUrl?: string };
    const host = request.headers.host ?? 'localhost';
    const origin = `${'encrypted' in request.socket ? 'https' : 'http'}://${host}`;
    const respond = async () => {
      if (!URL.canParse(originalUrl, origin))
        throw new Rejected(400, 'invalid request URL or Host header');
      const url = new URL(originalUrl, origin);
      return answerTo({ gateway, base, url, request, response });
    };
    respond()
      // Nobody waits for an answer if the request has broken off.
      .catch((error: unknown) => (request.errored ? undefined : answerToError(gateway, error)))
      .then((answer) => {
        if (answer !== undefined && !response.headersSent) send(response, answer);
      })
      // The client has gone, or the headers of `authorize` make no sense: nothing can be sent.
      .catch(() => response.destroy());
  };
}

async function answerTo(given: StreamRequest): Promise<Answer | undefined> {
  const { gateway, base, url, request } = given;
  const { method = '', headers } = request;
  if (method === 'OPTIONS') return preflight;
  const path = pathBelow(base, url.pathname);
  if (path === undefined) throw new Rejected(404, `not found; streams are served under ${base}/`);
  const query = url.searchParams;
  if (path === '' && method === 'GET') {
    const prefix = query.get('prefix') ?? '';
    const access = { action: 'list', path: prefix, headers, request } as const;
    return list({ ...given, query, access, permission: await gateway.authorize(access) });
  }
  if (!isMethod(method) || path === '') {
    return { status: 405, headers: { allow: 'GET, HEAD, PUT, POST, DELETE, OPTIONS' } };
  }
  const access: StreamAccess = { action: actions[method], path, headers, request };
  if (method === 'PUT') return create(given, access);
  const permission = await gateway.authorize(access);
  const reading: ReadRequest = { ...given, query, access, permission };
  switch (method) {
    case 'GET':
      return read(reading);
    case 'HEAD':
      return head(reading);
    case 'POST':
      return append(given, path);
    case 'DELETE':
      return answerOf(await gateway.submit({ op: 'delete', path }));
  }
}

async function create(given: StreamRequest, access: StreamAccess): Promise<Answer> {
  const { gateway, base, url, request } = given;
  const command = createCommand(request, base, access.path);
  await gateway.authorize({ ...access, source: command.source });
  return gateway.bodies.with(request, async (body) => {
    const reply = await gateway.submit(command, contentOf(body, command.contentType));
    const answer = answerOf(reply);
    if (reply.stream === undefined || reply.status >= 300) return answer;
    const location = reply.status === 201 && { location: url.origin + url.pathname };
    const type = { 'content-type': reply.stream.contentType };
    return { ...answer, headers: { ...answer.headers, ...type, ...location } };
  });
}

function append({ gateway, request }: StreamRequest, path: string): Promise<Answer> {
  return gateway.bodies.with(request, async (body) => {
    const command = appendCommand(request, path, body.length === 0);
    const bytes = contentOf(body, command.contentType);
    if (body.length > 0 && bytes.length === 0) {
      throw new Rejected(400, 'an append requires at least one message, got an empty array');
    }
    return answerOf(await gateway.append(command, bytes));
  });
}

function isMethod(method: string): method is keyof typeof actions {
  return Object.hasOwn(actions, method);
}

function answerToError({ parts }: Gateway, error: unknown): Answer {
  if (error instanceof Rejected) return answerOf(error.reply);
  if (error instanceof LogLogError) {
    parts.logger?.warn(
      { code: error.code, reason: error.message },
      'stream request failed: log unavailable',
    );
    return answerOf({ status: 503, message: `${error.code}: ${error.message}` });
  }
  parts.logger?.error({ err: error }, 'stream request failed');
  return answerOf({ status: 500, message: 'internal server error; see the server log' });
}

/** `GET <base>/?prefix=`: lists streams in the order of their paths. */
import type { IncomingMessage } from 'node:http';
import { normalizedName } from '../../common/stream-names.js';
import { listedMax } from '../state/stream-limits.js';
import type { HttpContext } from './http-context.js';
import { accessOf, demand, permissionFor } from './http-context.js';
import type { Answer } from './responses.js';

export async function list(
  context: HttpContext,
  request: IncomingMessage,
  query: URLSearchParams,
): Promise<Answer> {
  const prefixes = await allowedPrefixes(context, request, query.get('prefix') ?? '');
  const after = query.get('after') ?? undefined;
  const page = await context.service.perform('list', { prefixes, after, limit: listedMax });
  return {
    status: 200,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(page),
  };
}

/** Each spelling is authorized separately, so that escaping a prefix differently does not get around a rule. */
async function allowedPrefixes(
  context: HttpContext,
  request: IncomingMessage,
  prefix: string,
): Promise<string[]> {
  // The query parser has decoded characters that are always escaped in a path.
  const path = prefix.replace(/[^!-~]+/g, normalizedName);
  await demand(context, accessOf(request, 'list', path));
  const { prefixes } = await context.service.perform('spellings', { prefix: path });
  const allowed: string[] = [];
  for (const each of prefixes) {
    const permission =
      each === path || (await permissionFor(context, accessOf(request, 'list', each)));
    if (permission) allowed.push(each);
  }
  return allowed;
}

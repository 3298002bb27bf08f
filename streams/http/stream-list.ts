/** `GET <base>/?prefix=`: lists streams in the order of their paths. */
import type { IncomingMessage } from 'node:http';
import { normalizedName } from '../../common/stream-names.js';
import type { ListedStream } from '../service/lookup-operations.js';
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
  let after = query.get('after') ?? undefined;
  let streams: ListedStream[];
  do {
    const page = await context.service.perform('list', { prefixes, after, limit: listedMax });
    streams = await visibleAmong(context, request, page.streams);
    after = page.after;
  } while (streams.length === 0 && after !== undefined);
  return {
    status: 200,
    headers: { 'content-type': 'application/json' },
    // The page's own `after` may be the path of a hidden stream.
    body: JSON.stringify({ streams, after: after && streams.at(-1)?.path }),
  };
}

/** A rule that allows the prefix `users/bob` has not allowed `users/bobby`, so it also decides on each stream. */
async function visibleAmong(
  context: HttpContext,
  request: IncomingMessage,
  streams: readonly ListedStream[],
): Promise<ListedStream[]> {
  const visible: ListedStream[] = [];
  for (const stream of streams) {
    const permission =
      (await permissionFor(context, accessOf(request, 'list', stream.path))) ||
      (await permissionFor(context, accessOf(request, 'read', stream.path)));
    if (permission) visible.push(stream);
  }
  return visible;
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

/** `GET <base>/?prefix=`: lists streams in the order of their paths. */
import type { IncomingMessage } from 'node:http';
import { normalizedName } from '../../common/stream-names.js';
import { issuedOffset } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { streamKey } from '../stream-record.js';
import type { Gateway } from './gateway.js';
import type { Answer } from './responses.js';
import { storedPrefixes } from './stored-names.js';

const listedMax = 1000;

export async function list(
  gateway: Gateway,
  request: IncomingMessage,
  query: URLSearchParams,
): Promise<Answer> {
  const prefixes = await allowedPrefixes(gateway, request, query.get('prefix') ?? '');
  const after = query.get('after');
  const first = after === null ? '' : `${streamKey(after)}\0`;
  const found: [string, StreamRecord][] = [];
  for (const prefix of prefixes.map(streamKey).sort()) {
    const range = {
      prefix,
      from: first > prefix ? first : prefix,
      limit: listedMax - found.length,
    };
    if (range.limit > 0) found.push(...gateway.store.entries<StreamRecord>(range));
  }
  const streams = found
    .filter(([, { isGone }]) => !isGone)
    .map(([key, stream]) => ({
      path: key.slice(streamKey('').length),
      contentType: stream.contentType,
      nextOffset: issuedOffset(gateway.store, stream, stream.tail),
      closed: stream.isClosed,
    }));
  const last = found.at(-1)?.[0].slice(streamKey('').length);
  const body = JSON.stringify({ streams, ...(found.length === listedMax && { after: last }) });
  return { status: 200, headers: { 'content-type': 'application/json' }, body };
}

/** Each spelling is authorized separately, so that escaping a prefix differently does not get around a rule. */
async function allowedPrefixes(
  gateway: Gateway,
  request: IncomingMessage,
  prefix: string,
): Promise<string[]> {
  const access = { action: 'list', headers: request.headers, request } as const;
  // The query parser has decoded characters that are always escaped in a path.
  const path = prefix.replace(/[^!-~]+/g, normalizedName);
  await gateway.authorize({ ...access, path });
  await gateway.barrier();
  const allowed: string[] = [];
  for (const each of storedPrefixes(gateway.store, path)) {
    const permission = each === path || (await gateway.parts.authorize({ ...access, path: each }));
    if (permission !== false) allowed.push(each);
  }
  return allowed;
}

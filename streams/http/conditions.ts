/**
 * The conditional headers (RFC 9110, section 13). Each is enforced, or refused with status 400 where the RFC would let a
 * server ignore it: its sender relies on it. A read may ignore `If-Modified-Since` and `If-Range`, because the complete
 * response is right whatever they say.
 */
import type { IncomingMessage } from 'node:http';
import { Rejected } from '../state/rejected.js';
import { isNotModified } from './caching.js';
import type { Answer } from './responses.js';

const ofAppends = {
  'stream-seq': 'Stream-Seq applies only to POST',
  'stream-trim-before': 'Stream-Trim-Before applies only to POST',
  'producer-id': 'Producer-Id applies only to POST',
  'producer-epoch': 'Producer-Epoch applies only to POST',
  'producer-seq': 'Producer-Seq applies only to POST',
};

const noDates = 'a stream has no modification date; send its offset in If-Match';

const ofAll = { 'if-unmodified-since': `If-Unmodified-Since is not supported, because ${noDates}` };

const ofWrites = {
  ...ofAll,
  'if-modified-since': `If-Modified-Since is not supported, because ${noDates}`,
  'if-range': 'If-Range does not apply to a write; send the offset of the stream in If-Match',
};

const ofChanges = {
  ...ofWrites,
  'if-none-match':
    'If-None-Match does not apply to POST or DELETE; send the offset of the stream in If-Match, or create it by PUT with If-None-Match: *',
};

const ofReads = Object.entries({ ...ofAll, ...ofAppends });

/** For each method, the headers that it cannot enforce, with the reason. */
const refusals: Readonly<Record<string, readonly (readonly [name: string, message: string])[]>> = {
  GET: ofReads,
  HEAD: ofReads,
  POST: Object.entries(ofChanges),
  DELETE: Object.entries({ ...ofChanges, ...ofAppends }),
  PUT: Object.entries({
    ...ofWrites,
    ...ofAppends,
    'if-match': 'If-Match does not apply to PUT, which never changes a stream; append with POST',
  }),
};

export function checkEnforceable({ method = '', headers }: IncomingMessage): void {
  for (const [name, message] of refusals[method] ?? [])
    if (headers[name] !== undefined) throw new Rejected('INVALID_ARGUMENT', message);
}

/** Whether a PUT must fail if the stream exists. */
export function mustBeNew({ headers }: IncomingMessage): boolean {
  const tags = headers['if-none-match'];
  if (tags === undefined || tags === '*') return tags === '*';
  throw new Rejected('INVALID_ARGUMENT', 'If-None-Match of a PUT must be *');
}

/** An event stream has no validator, and has begun before `conditionalAnswer` could replace it. */
export function checkUnconditional({ headers }: IncomingMessage): void {
  if ((headers['if-match'] ?? '*') === '*' && headers['if-none-match'] !== '*') return;
  const message =
    'live=sse accepts neither If-Match nor If-None-Match: *; use the offset parameter';
  throw new Rejected('INVALID_ARGUMENT', message);
}

/** Evaluates the conditions of a GET or HEAD in the order of section 13.2.2. They do not apply to an error. */
export function conditionalAnswer(request: IncomingMessage, answer: Answer): Answer {
  const { status, headers = {} } = answer;
  if (status >= 400) return answer;
  const { etag, 'stream-next-offset': offset } = headers;
  const tags = request.headers['if-match']?.split(',').map((tag) => tag.trim());
  // The ETag of a write is the offset, which POST and DELETE also accept without quotes.
  const matching = ['*', etag, ...(offset === undefined ? [] : [offset, `"${offset}"`])];
  if (tags?.some((tag) => matching.includes(tag)) === false) {
    const message =
      'If-Match has neither the ETag of this response nor the offset at which it ends';
    throw new Rejected('CONDITION_FAILED', message);
  }
  // `dataAnswer` has compared an ETag. Without one, only `*` matches.
  if (status !== 200 || !isNotModified(request, '*')) return answer;
  const { 'content-type': _type, 'content-encoding': _encoding, ...rest } = headers;
  return { status: 304, headers: rest };
}

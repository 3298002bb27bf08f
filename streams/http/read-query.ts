/** The query parameters that say what a GET of a stream reads. */
import { Rejected } from '../state/rejected.js';
import { lastMax } from '../state/stream-limits.js';

/** The last appends before an offset, or before the tail. */
export interface FromEnd {
  readonly last: number;
  readonly before: string | undefined;
  /** Set if the client has already read up to `before`. */
  readonly isComplete?: true;
}

/** A string is an offset, `-1` or `now`. */
export type ReadStart = string | FromEnd;

export interface ReadQuery {
  readonly start: ReadStart;
  readonly live: 'long-poll' | 'sse' | undefined;
}

export function parseReadQuery(query: URLSearchParams): ReadQuery {
  const offset = single(query, 'offset');
  if (offset === '') throw invalid('the offset parameter is empty; use -1 to read from the start');
  const fromEnd = fromEndIn(query);
  const start = fromEnd === undefined ? offset : startWith(fromEnd, offset);
  const live = query.get('live');
  if (live === null) return { start: start ?? '-1', live: undefined };
  if (live !== 'long-poll' && live !== 'sse')
    throw invalid(`live must be long-poll or sse, got '${live}'`);
  if (start === undefined)
    throw invalid(`live=${live} requires the offset parameter; use -1 or now`);
  if (fromEnd?.before !== undefined)
    throw invalid('the before parameter ends the read at an offset; omit it or live');
  return { start, live };
}

/** Protocol clients start with `offset=-1`, and repeat the application's parameters when they continue at a later offset. */
function startWith(fromEnd: FromEnd, offset = '-1'): ReadStart {
  const { before } = fromEnd;
  if (offset === '-1') return fromEnd;
  if (offset === 'now' || (before !== undefined && offset !== before))
    throw invalid('the parameters last and offset both say where to start; send only one');
  return before === undefined ? offset : { last: 0, before, isComplete: true };
}

function fromEndIn(query: URLSearchParams): FromEnd | undefined {
  const [last, before] = [single(query, 'last'), single(query, 'before')];
  if (last === undefined) {
    if (before === undefined) return undefined;
    throw invalid('the before parameter requires last, the number of appends to read');
  }
  if (!/^\d+$/.test(last) || Number(last) > lastMax)
    throw invalid(`last must be an integer from 0 to ${lastMax}, got '${last}'`);
  return { last: Number(last), before };
}

function single(query: URLSearchParams, name: string): string | undefined {
  const [value, ...others] = query.getAll(name);
  if (others.length > 0) throw invalid(`the ${name} parameter must not be repeated`);
  return value;
}

function invalid(message: string): Rejected {
  return new Rejected('INVALID_ARGUMENT', message);
}

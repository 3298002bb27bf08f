/** Which streams may have size and age limits (retention.ts), and which appends those accept. */
import { canonicalName } from '../../common/stream-names.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { boundPrefixes } from './bindings.js';
import { Rejected } from './rejected.js';
import { marksUpTo } from './retention.js';
import type { Point } from './stamps.js';
import type { CreateCommand } from './stream-command.js';
import { isLimit, limitsMax } from './stream-limits.js';
import type { Limits, StreamRecord } from './stream-record.js';
import { hasLimits, isJson } from './stream-record.js';

/** The fields that a new stream's record has for its limits. Throws if it cannot have them. */
export function initialLimits(
  store: KeyValues,
  command: CreateCommand,
  contentType: string,
  source: { readonly stream: StreamRecord; readonly cut: Point } | undefined,
): Pick<StreamRecord, keyof Limits | 'marks'> {
  const limits = source?.stream ?? command;
  if (!hasLimits(limits)) return {};
  const name = canonicalName(command.path);
  const reduced = boundPrefixes(store).find((prefix) => name.startsWith(prefix));
  if (reduced !== undefined && isJson(contentType)) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `a size or age limit would drop the input of the reducer for '${reduced}'; use another path, or omit the limit and trim the stream`,
    );
  }
  const { maxBytes, maxAgeSeconds } = limits;
  return { maxBytes, maxAgeSeconds, marks: source ? marksUpTo(source.stream, source.cut) : [] };
}

/** Gateways check the values too, with the names that their callers use. */
export function checkLimits(command: CreateCommand): void {
  if (command.source !== undefined && hasLimits(command)) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      'a fork has the size and age limits of its source; omit them',
    );
  }
  for (const name of ['maxBytes', 'maxAgeSeconds'] as const) {
    if (command[name] === undefined || isLimit(name, command[name])) continue;
    throw new Rejected(
      'INVALID_ARGUMENT',
      `${name} must be an integer from 1 to ${limitsMax[name]}`,
    );
  }
}

/** Such an append would replace everything, and still exceed the limit. */
export function checkFits({ maxBytes = Infinity }: Limits, bytes: Buffer): void {
  if (bytes.length <= maxBytes) return;
  throw new Rejected(
    'ENTRY_TOO_LARGE',
    `the append has ${bytes.length} bytes, and the stream keeps at most ${maxBytes}; split it, or use a stream with a higher limit`,
  );
}

export function checkSameLimits(stream: StreamRecord, command: CreateCommand): void {
  const { maxBytes, maxAgeSeconds } = stream;
  if (command.maxBytes === maxBytes && command.maxAgeSeconds === maxAgeSeconds) return;
  const size = maxBytes === undefined ? 'no size limit' : `a size limit of ${maxBytes} bytes`;
  const age = maxAgeSeconds === undefined ? 'no age limit' : `an age limit of ${maxAgeSeconds} s`;
  throw new Rejected(
    'STREAM_CONFLICT',
    `the stream already exists with ${size} and ${age}, which cannot be changed; use the same limits or another path`,
    { stream },
  );
}

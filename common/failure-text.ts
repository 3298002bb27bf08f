/** The texts that are stored and logged for a value that a handler has thrown. None of these functions throws. */
import { inspect, types } from 'node:util';

/** Limits on the stored texts, in characters. */
const storedLengthMax = 1024;
const storedStackLengthMax = 2048;
export const loggedLengthMax = 8192;

/** Also ends a cycle of causes. */
const causesMax = 4;

/** The thrown value, its causes and the members of aggregates. */
const partsMax = 12;

const unreadable = 'an object that cannot be converted to text';

interface Part {
  /** Its relation to the parts before it. */
  readonly lead: string;
  readonly text: string;
  readonly frames: string;
}

/** One line, unless a message has several. Includes the causes, because errors such as that of `fetch` have no detail of their own. */
export function describeFailure(error: unknown, lengthMax = storedLengthMax): string {
  return joined(
    partsOf(error).map(({ lead, text }) => lead + text),
    '; ',
    lengthMax,
  );
}

/** Like `describeFailure`, with the stack frames of each error. Undefined if there are none. */
export function stackOf(error: unknown, lengthMax = loggedLengthMax): string | undefined {
  const parts = partsOf(error);
  if (parts.every(({ frames }) => frames === '')) return undefined;
  const textMax = lengthMax / parts.length / 2;
  return joined(
    parts.map(({ lead, text, frames }) => lead + cut(text, textMax) + frames),
    '\n',
    lengthMax,
  );
}

export function storedStack(error: unknown): string | undefined {
  return stackOf(error, storedStackLengthMax);
}

/** Whether a logger can be expected to serialize the value without an exception. */
export function isReadable(error: unknown): boolean {
  return (
    partsOf(error).every(({ text }) => text !== unreadable) &&
    guarded(() => [Object(error).stack]) !== undefined
  );
}

function partsOf(error: unknown): Part[] {
  const parts: Part[] = [];
  const add = (value: unknown, lead: string, depth: number): void => {
    if (parts.length === partsMax) return;
    const stack = guarded(() => String(Object(value).stack)) ?? '';
    const frames =
      stack
        .slice(-loggedLengthMax)
        .match(/\n +at .*/g)
        ?.join('') ?? '';
    parts.push({ lead, text: textOf(value), frames });
    if (depth === causesMax) return;
    const cause = guarded((): unknown => Object(value).cause);
    const members = guarded((): unknown[] => {
      const { errors } = Object(value) as { errors?: unknown };
      return Array.isArray(errors) ? Array.from(errors.slice(0, partsMax)) : [];
    });
    const causes = [...(cause === undefined || cause === null ? [] : [cause]), ...(members ?? [])];
    for (const [index, each] of causes.entries())
      add(each, index === 0 ? 'caused by ' : 'and by ', depth + 1);
  };
  add(error, '', 0);
  return parts;
}

/** For an object with a message, only `code` and `status` are added: other fields can hold a request with its credentials. */
function textOf(value: unknown): string {
  if (Object(value) !== value) return String(value);
  const text = guarded(() => {
    const { name, message, code, status } = value as Record<string, unknown>;
    if (typeof message !== 'string') return withoutMessage(value);
    const isError = types.isNativeError(value) || value instanceof Error;
    const head = [isError ? String(name) : '', message].filter((each) => each !== '').join(': ');
    const details = Object.entries({ code, status }).flatMap(([key, each]) =>
      (typeof each === 'string' || typeof each === 'number') && !head.includes(String(each))
        ? [`${key} ${each}`]
        : [],
    );
    return details.length === 0 ? head : `${head} (${details.join(', ')})`;
  });
  return text ?? unreadable;
}

function withoutMessage(value: unknown): string {
  const own = Array.isArray(value) ? undefined : guarded(() => String(value));
  if (own === '[object Response]') return `a Response with status ${(value as Response).status}`;
  if (own !== undefined && !own.startsWith('[object ')) return own;
  return inspect(value, {
    depth: 1,
    breakLength: Infinity,
    customInspect: false,
    maxArrayLength: 10,
    maxStringLength: 256,
  });
}

/** Getters, proxies and `toString` can throw. */
function guarded<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Shortens the longest texts first, so that a long message does not displace its cause. */
function joined(texts: readonly string[], separator: string, lengthMax: number): string {
  let left = lengthMax - separator.length * (texts.length - 1);
  let share = 0;
  for (const [index, length] of texts
    .map((text) => text.length)
    .sort((a, b) => a - b)
    .entries()) {
    share = Math.min(length, Math.floor(left / (texts.length - index)));
    left -= share;
  }
  return texts.map((text) => cut(text, share)).join(separator);
}

/** The cut may divide a surrogate pair. */
function cut(text: string, lengthMax: number): string {
  return text.slice(0, lengthMax).replace(/[\ud800-\udbff]$/, '');
}

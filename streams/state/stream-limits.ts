/** Limits that HTTP requests and direct calls share. */

/** The longest path, content type or `Stream-Seq`. */
export const textBytesMax = 1024;

/** The longest producer id or consumer name. */
export const nameBytesMax = 256;

/** The longest TTL, about 317 years. */
export const ttlSecondsMax = 9_999_999_999;

/** The highest values of a stream's size and age limits. */
export const limitsMax = {
  maxBytes: Number.MAX_SAFE_INTEGER,
  maxAgeSeconds: ttlSecondsMax,
} as const;

export function isLimit(name: keyof typeof limitsMax, value: unknown): boolean {
  return Number.isInteger(value) && Number(value) >= 1 && Number(value) <= limitsMax[name];
}

/** An append must fit into one entry of the log. */
export const appendBytesMax = 15 * 2 ** 20;

/** The most appends in one `appendAll`. Their paths and content types fit into the rest of an entry. */
export const atomicAppendsMax = 256;

/** The longest stream that `load` and `update` hold in memory. */
export const loadBytesMax = 64 * 2 ** 20;

/** The most appends that one read from the end can ask for. */
export const lastMax = 100_000;

/** The most streams in one page of a listing. */
export const listedMax = 1000;

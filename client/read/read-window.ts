/** How much a reader requests, so that a short read does not pay for the read-ahead of a long one. */

export const pageBytesDefault: number = 2 ** 20;

/** Pages requested ahead of the reader: enough to keep the connection busy. */
export const pageCreditsMax = 4;

/** Added to every estimate, because a page has only whole batches and another round trip costs more. */
const slackBytes = 16 * 2 ** 10;

export interface ReadWindow {
  /** The maximum size of one page. */
  readonly bytesMax: number;
  /** If false, a page is requested only when the reader waits for it. */
  readonly readsAhead: boolean;
}

/** Returns the window for a reader that expects to need `expectedBytes` more, which can be Infinity. */
export function windowFor(expectedBytes: number, pageBytes: number): ReadWindow {
  return {
    bytesMax: Math.min(Math.ceil(Math.max(0, expectedBytes)) + slackBytes, pageBytes),
    readsAhead: expectedBytes >= pageCreditsMax * pageBytes,
  };
}

/** The internal interface between the parts of this package, and its protection against copies of another release. */
import { LogLogError } from '../proto/errors.js';
import { packageVersion } from '../proto/generated.js';
import { oldestRelease } from '../proto/versions.js';

/**
 * The key of the typed interface that a public object or class offers to other parts of this package. It is not public API.
 * The symbol is the same in all copies of the package whose releases work together, and in no other; see proto/copies.ts.
 */
export const internal: unique symbol = Symbol.for(`@loglog/loglog internal since ${oldestRelease}`);

/** These names are permanent. A copy that does not call `checkRelease` looks up the second instead of `internal`. */
const releaseKey = Symbol.for('@loglog/loglog release');
const unversionedKey = Symbol.for('@loglog/loglog internal');

/** Makes a copy of another release fail with PROTOCOL_VERSION when an application passes it an instance of the class. */
export function markRelease({ prototype }: { readonly prototype: object }): void {
  Object.defineProperty(prototype, releaseKey, { value: packageVersion });
  Object.defineProperty(prototype, unversionedKey, {
    get(): never {
      throw otherRelease(undefined);
    },
  });
}

/** Throws PROTOCOL_VERSION if a copy of another release has created `value`. */
export function checkRelease(value: unknown): void {
  const object: { readonly [releaseKey]?: string } = Object(value);
  if (internal in object) return;
  if (releaseKey in object || unversionedKey in object) throw otherRelease(object[releaseKey]);
}

function otherRelease(release: string | undefined): LogLogError {
  const message =
    `this process has a copy of LogLog ${packageVersion} and one of ${release ?? 'an earlier release'}, which cannot work together; ` +
    "find the copies with 'npm ls @loglog/loglog', and upgrade the earlier one";
  return new LogLogError('PROTOCOL_VERSION', message);
}

/**
 * The key of the typed interface that a public object or class offers to other parts of this package. It is not public API.
 * A registered symbol is the same in every copy of the package; see proto/copies.ts.
 */
export const internal: unique symbol = Symbol.for('@loglog/loglog internal');

/** The key of the members of Client and Node that other parts of this package use. They are not public API. */
export const internal: unique symbol = Symbol.for('@loglog/loglog internal');

/** The key of the members of Client and Node that other parts of this package use. They are not public API. */
export const internal: unique symbol = Symbol.for('@loglog/loglog internal');

/** The key under which a node names the default directory of its streams. */
export const streamsDirectory: unique symbol = Symbol.for('@loglog/loglog streams directory');

/** The key under which a node offers its `Monitoring` to the command line, for the web console and the metrics. */
export const consoleHost: unique symbol = Symbol.for('@loglog/loglog console host');

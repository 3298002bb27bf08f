/** Limits that are part of the format: every node and client agrees on them (docs/reference/limits.md). */

/** Bytes of every batch header. */
export const headerBytes = 160;

/** Bytes of the length field before each entry. */
export const entryLengthBytes = 4;

/** The largest entry: 16 MiB − 1. */
export const entryBytesMax = 2 ** 24 - 1;

/** The largest batch body: one largest entry, framed. */
export const bodyBytesMax = entryBytesMax + entryLengthBytes;

/** The largest batch, header and body. */
export const batchBytesMax = headerBytes + bodyBytesMax;

/** The most entries in one batch. */
export const batchEntriesMax = 2 ** 20;

/**
 * The most bytes that are written and not yet synced at a time. Recovery relies on it: if there is a
 * valid batch further than this after a bad one, the bad one had been synced. So it is corruption, to
 * be repaired, and not a torn write, to be cut off.
 */
export const groupBytesMax = 2 * batchBytesMax;

/** The longest fencing token. */
export const tokenBytesMax = 64;

/** The longest name of a producer or a cursor, and the longest key of an append. */
export const nameBytesMax = 256;

/** Producers without a name that the log remembers: those that wrote last. */
export const producersMax = 4096;

/** Producers with a name that the log remembers. */
export const producerNamesMax = 32_768;

/**
 * A name is forgotten only for a new one, and only so long after its last batch: 40 days, so that a monthly
 * job keeps its name. Until then new names are rejected.
 */
export const producerNameMsMin = 40 * 24 * 60 * 60 * 1000;

/** Batches that the log remembers of each producer; a client has no more than this without an answer. */
export const producerBatchesMax = 16;

/** Appends in one call of AppendMany. */
export const appendsPerCallMax = 1024;

/** Idempotency keys that the log remembers: the newest. */
export const keysMax = 262_144;

/** The log remembers each key for at least so long, and rejects appends with new keys until it can. */
export const keyMsMin = 120_000;

/** Concurrent tail readers of one log on one node. */
export const tailsMax = 16_384;

/** Named cursors that the log remembers. */
export const cursorsMax = 1024;

/** The most nodes in a cluster. */
export const nodesMax = 7;

/** Characters in the name of a zone: enough for any host name. */
export const zoneNameLengthMax = 253;

/** The limits of jobs and locks. Replicas must agree on them, so a change needs a new version of the machine. */

/** Limits the name of a queue (with its prefix) or lock, the ID of a job, a deduplication ID and a lock token. */
export const nameBytesMax = 1024;

/** The IDs of its jobs are up to 24 bytes longer. */
export const schedulerIdBytesMax = 1000;

/** Times with a job that a new or changed scheduler skips, as in BullMQ. Version 1 skips one. */
export const skippedSlotsMax = 32;

export const dataBytesMax = 4 * 2 ** 20;
export const resultBytesMax = 2 * 2 ** 20;

/** Limits a job's options, progress, failure reason and stack traces, a log row, and a custom event. */
export const fieldBytesMax = 128 * 2 ** 10;

/** Jobs that are added atomically: a flow, or one part of a bulk. */
export const flowJobsMax = 20_000;

export const queuesMax = 100_000;
export const metaFieldsMax = 64;

/**
 * Every key is in the memory of each replica. A job takes two, and large data, a log row or a dependency one more.
 * An application's key takes one, or two if it expires.
 */
export const keysMax = 10_000_000;

/** Beyond these, the oldest are dropped. */
export const logRowsMax = 100_000;
export const eventsMax = 1_000_000;
export const eventBytesMax = 32 * 2 ** 20;
export const metricPointsMax = 100_000;

/** The value of an application's key, as JSON or bytes. */
export const valueBytesMax = 2 ** 20;

/** In one page of a listing. */
export const listedKeysMax = 1000;

/** Requests that hold or await one lock. */
export const lockRequestsMax = 10_000;

/** Times and durations in milliseconds. The sum of a few is still an exact integer. */
export const msMax = 2 ** 50;

export const operationsMax = 1000;

/** A command stops repeating a step, such as removing a job, after this many steps or bytes. */
export const stepsMax = 2000;
export const commandBytesMax = 16 * 2 ** 20;

/** The same budget for a read, whose reply must fit into a relayed message. */
export const readStepsMax = 10_000;
export const readBytesMax = 2 ** 20;

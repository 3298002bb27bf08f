/** The messages and limits of `RelayStream`, which multiplexes relayed calls (docs/internals/format.md#relayed-calls). */
import type * as Wire from './messages.js';
import type { Sparse } from './wire.js';

/** A node reads a request of this size without waiting for memory, because a status or a renewal is needed most when there is none. */
export const smallMessageBytesMax = 4096;

/** A message above `smallMessageBytesMax` may wait for memory, and then blocks those behind it on its stream. */
export const relayMessageBytesMax = 64 * 1024;

/** Longer replies are sent in pieces, between which other replies pass. */
export const relayPieceBytesMax = 32 * 1024;

/** Unanswered calls on one stream. */
export const streamedCallsMax = 1024;

export type RelayStreamRequest = Sparse<Wire.RelayStreamRequest>;
export type RelayStreamReply = Wire.RelayStreamResponse;

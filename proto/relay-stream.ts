/** The messages and limits of `RelayStream`, which multiplexes relayed calls (docs/internals/format.md#relayed-calls). */
import type * as Wire from './messages.js';
import type { Sparse } from './wire.js';

/** A node reads a message of this size without waiting for memory, so no request blocks those behind it. */
export const relayMessageBytesMax = 4096;

/** Longer replies are sent in pieces, between which other replies pass. */
export const relayPieceBytesMax = 32 * 1024;

/** Unanswered calls on one stream. */
export const streamedCallsMax = 1024;

export type RelayStreamRequest = Sparse<Wire.RelayStreamRequest>;
export type RelayStreamReply = Wire.RelayStreamResponse;

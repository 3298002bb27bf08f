/**
 * Runs a batch of appends that another gateway has encoded (routing/batch-call.ts). Its bytes become the command, unless an append
 * needs a lookup or a wait. The appends succeed or fail separately.
 */
import { LogLogError } from '../../proto/errors.js';
import type { BatchedAppend } from '../state/append-batch.js';
import { appendsIn } from '../state/append-batch.js';
import type { Reply, StreamEnd } from '../state/rejected.js';
import type { Ticket, Ticketed } from '../state/stream-command.js';
import { decodeCommand } from '../state/stream-command.js';
import { batchAppendsMax, batchBytesMax } from './append-batcher.js';
import type { Gateway } from './gateway.js';
import { append } from './write-operations.js';

export interface BatchResult {
  /** For each append, the reply of the state machine, or what the append has thrown. */
  readonly outcomes: readonly (Reply<StreamEnd> | { readonly failure: unknown })[];
}

export async function appendBatch(
  gateway: Gateway,
  { bytes: encoded }: { readonly bytes: Buffer },
  _signal?: AbortSignal,
  origin?: Ticketed,
): Promise<BatchResult> {
  const { appends, payloadBytes } = checkedBatch(encoded, origin?.ticket);
  const fits = appends.length > 0 && payloadBytes <= batchBytesMax;
  if (fits && appends.every((each) => gateway.isReady(each)))
    return { outcomes: await gateway.submitBatch(encoded, appends.length) };
  // A body without a content type is not in its stored form yet.
  const outcomes = appends.map(({ command, bytes }) =>
    (command.contentType === undefined
      ? append(gateway, { path: command.path, command, bytes })
      : gateway.appendInOrder(command, bytes)
    ).catch((failure: unknown) => ({ failure })),
  );
  return { outcomes: await Promise.all(outcomes) };
}

/** Throws BAD_FRAMING for bytes that would stop the state machine, or that have another ticket than their call. */
function checkedBatch(
  encoded: Buffer,
  ticket: Ticket | undefined,
): { appends: BatchedAppend[]; payloadBytes: number } {
  let cause: unknown;
  try {
    const { command, bytes } = decodeCommand(encoded);
    if (
      command.op === 'batch' &&
      command.ticket === undefined &&
      command.items.length <= batchAppendsMax
    ) {
      const appends = appendsIn(command, bytes);
      const isValid = appends.every((each) => isAppendOf(each, ticket));
      if (isValid && command.settings.every((each) => typeof each === 'object' && each !== null))
        return { appends, payloadBytes: bytes.length };
    }
  } catch (error) {
    cause = error;
  }
  throw new LogLogError('BAD_FRAMING', 'a relayed batch of appends is malformed', { cause });
}

function isAppendOf({ command }: BatchedAppend, ticket: Ticket | undefined): boolean {
  const { op, path, contentType = '', ticket: own, slot = 0 } = command;
  const isOwn =
    own === undefined
      ? ticket === undefined
      : Array.isArray(own) && ticket !== undefined && own[0] === ticket[0] && own[1] === ticket[1];
  const hasTexts = typeof path === 'string' && typeof contentType === 'string';
  return op === 'append' && hasTexts && isOwn && Number.isSafeInteger(slot);
}

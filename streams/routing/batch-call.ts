/**
 * The appends of one relayed call. The caller encodes them as the `batch` command that the log will have, with its ticket and
 * with the bodies in their stored form; see service/batch-operation.ts.
 */
import type { BatchResult } from '../service/batch-operation.js';
import type { BatchedAppend } from '../state/append-batch.js';
import { encodeBatch } from '../state/append-batch.js';
import type { Reply } from '../state/rejected.js';
import { isAccepted } from '../state/rejected.js';
import { appendedContent } from '../state/stored-content.js';
import type { Ticket } from '../state/stream-command.js';
import type { AppendReplies, Frame } from './relay-frames.js';
import { appendReplies, failureFrame, framesIn, rejectionFrame } from './relay-frames.js';

/** A batch on the caller's side. */
export class BatchCall {
  readonly command: Buffer;
  /** By slot, the rejection of each append whose body is invalid. Those appends are not sent. */
  readonly #rejections: (Frame | undefined)[] = [];

  constructor(appends: readonly BatchedAppend[], ticket: Ticket | undefined) {
    const valid: BatchedAppend[] = [];
    for (const [slot, { command, bytes: body }] of appends.entries()) {
      try {
        const bytes = appendedContent(body, command.contentType);
        valid.push({
          command: ticket === undefined ? command : { ...command, ticket, slot },
          bytes,
        });
        this.#rejections.push(undefined);
      } catch (error) {
        this.#rejections.push(failureFrame(error));
      }
    }
    this.command = encodeBatch(valid);
  }

  /** The reply to each append, by slot; undefined if the node has omitted it. */
  framesOf(reply: Frame): (Frame | undefined)[] {
    // A failure of the whole batch is that of each append.
    const frames = reply.tag === 'result' ? framesIn(reply.value as AppendReplies) : undefined;
    let next = 0;
    return this.#rejections.map((rejection) => rejection ?? (frames ? frames[next++] : reply));
  }
}

/** The reply to a `BatchCall`. */
export function batchFrame({ outcomes }: BatchResult): Frame {
  const results = outcomes.map((outcome) => {
    if ('failure' in outcome) return failureFrame(outcome.failure);
    return isAccepted(outcome) ? outcome : rejectionFrame(outcome as Reply);
  });
  return { tag: 'result', value: appendReplies(results) };
}

/** The call with which a consumer holds its cursor. loglog.proto explains the fields, and format.md the rules. */
import type { ChainPoint } from './chain-point.js';
import { LogLogError } from './errors.js';
import type { InLineage } from './lineage.js';

export const leaseMsMin = 1000;
export const leaseMsMax: number = 24 * 60 * 60 * 1000;

/** The longest description of a holder or of its failure, in characters. The leader cuts longer ones. */
export const reportLengthMax = 1024;

/** Why a consumer does not get past an offset. */
export interface ConsumerFailure<At = number> {
  readonly offset: At;
  /** The number of failed attempts. */
  readonly attempts: number;
  readonly error: string;
  /** No entry is at fault, so skipping one would not help. */
  readonly isGeneral?: boolean;
}

/** The `error` of a failure that is inferred from holders that have ended without a release. */
export function crashReason(count: number): string {
  const holders = count === 1 ? 'a holder has' : `${count} holders in a row have`;
  return `${holders} stopped or lost the lease before finishing the next entry, which may end the process`;
}

/** What the leader knows of the consumer that holds a cursor. */
export interface CursorHolder {
  /** How the holder describes itself. Absent until this leader has heard from it. */
  readonly process?: string;
  readonly leaseLeftMs: number;
}

export interface CursorMove<At = number> {
  /** The position that the move replaces. */
  readonly expect: At;
  readonly offset: At;
  readonly point?: ChainPoint;
}

export interface HoldCursorRequest<At = number> {
  readonly name: string;
  readonly session: number;
  readonly leaseMs: number;
  /** Absent to acquire the cursor. */
  readonly epoch?: number;
  readonly move?: CursorMove<At>;
  readonly release?: boolean;
  readonly waitMs?: number;
  readonly process?: string;
  readonly failure?: ConsumerFailure<At>;
  readonly hasCheckpoint?: boolean;
  readonly clusterId?: string;
}

export interface HoldCursorReply<At = number> extends InLineage {
  /** Absent if the cursor does not exist. */
  readonly offset?: At;
  /** Present only while the caller holds the cursor. */
  readonly epoch?: number;
  /** Present while another session has the lease. */
  readonly holder?: CursorHolder;
  /** With the epoch: how many holders in a row have ended at this offset without a release. */
  readonly crashes?: number;
  /** An operator has moved the cursor, and the caller must move its checkpoint there. */
  readonly isMoved?: boolean;
}

/** Refuses to move a cursor whose position is in a database, while no consumer could write it there. */
export function withoutHolder(title: string): LogLogError {
  const message = `${title} has a checkpoint, which only its running consumer can move; start the consumer, and repeat the command`;
  return new LogLogError('CONDITION_FAILED', message);
}

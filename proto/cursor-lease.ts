/** The call with which a consumer holds its cursor. loglog.proto explains the fields, and format.md the rules. */
import type { ChainPoint } from './chain-point.js';
import type { InLineage } from './lineage.js';

export const leaseMsMin = 1000;
export const leaseMsMax: number = 24 * 60 * 60 * 1000;

/** The longest description of a holder or of its failure, in characters. The leader cuts longer ones. */
export const reportLengthMax = 1024;

/** Why a consumer does not get past an offset. */
export interface ConsumerFailure {
  readonly offset: number;
  /** The number of failed attempts. */
  readonly attempts: number;
  readonly error: string;
}

/** What the leader knows of the consumer that holds a cursor. */
export interface CursorHolder {
  /** How the holder describes itself. Absent until this leader has heard from it. */
  readonly process?: string;
  readonly leaseLeftMs: number;
}

export interface CursorMove {
  /** The position that the move replaces. */
  readonly expect: number;
  readonly offset: number;
  readonly point?: ChainPoint;
}

export interface HoldCursorRequest {
  readonly name: string;
  readonly session: number;
  readonly leaseMs: number;
  /** Absent to acquire the cursor. */
  readonly epoch?: number;
  readonly move?: CursorMove;
  readonly release?: boolean;
  readonly waitMs?: number;
  readonly process?: string;
  readonly failure?: ConsumerFailure;
  readonly clusterId?: string;
}

export interface HoldCursorReply extends InLineage {
  /** Absent if the cursor does not exist. */
  readonly offset?: number;
  /** Present only while the caller holds the cursor. */
  readonly epoch?: number;
  /** Present while another session has the lease. */
  readonly holder?: CursorHolder;
}

import { identifyAcrossCopies } from '../../proto/copies.js';

/** Why an operation had no effect. */
export type Reason =
  | 'invalid'
  | 'limit'
  | 'missingJob'
  | 'missingLock'
  | 'lockMismatch'
  | 'wrongState'
  | 'pendingChildren'
  | 'failedChildren'
  | 'missingParent'
  | 'otherParent'
  | 'scheduled'
  | 'idCollision'
  | 'slotsBusy'
  | 'notPaused'
  | 'hasActiveJobs'
  /** In a read: the operation would change the state. */
  | 'needsWrite';

/** Ends an operation and undoes its changes. The other operations of the command are not affected. */
export class Refusal extends Error {
  static {
    identifyAcrossCopies(this, 'Refusal');
  }

  readonly reason: Reason;

  /** `detail` is the message of `invalid` and `limit`, and the parent's key for a refusal that concerns one. */
  constructor(reason: Reason, detail = '') {
    super(detail);
    this.reason = reason;
  }
}

export type Outcome =
  | { readonly value: unknown; readonly refused?: undefined }
  | { readonly refused: Reason; readonly detail: string };

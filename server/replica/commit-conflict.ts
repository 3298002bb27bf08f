import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';

/** Another node contradicts this log in a way that Raft rules out, unless a node has lost what it had synced. */
export class CommitConflict extends LogLogError {
  static {
    identifyAcrossCopies(this, 'CommitConflict');
  }

  constructor(offset: number, reason: string) {
    super(
      'DATA_CORRUPT',
      `at offset ${offset}: ${reason}; a member may have been reverted to an older copy of its disk. ` +
        'Copy this data directory before the node restarts, because it may hold the last copy of acknowledged entries; ' +
        'see docs/operations/troubleshooting.md#conflicting-histories',
    );
  }
}

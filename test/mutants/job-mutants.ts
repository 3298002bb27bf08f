/** Faults in jobs and locks. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const once = 'a job operation takes effect once';
const oneHolder = 'a lock has one holder';

export const jobMutations: readonly Mutation[] = [
  breaks(
    'growth is admitted',
    'job-results-exempt',
    'stores results without regard to disk space',
    [
      "space === 'frees' || space === 'bounded' || space === 'none'",
      "space !== 'work'",
      'demandOf',
    ],
  ),
  breaks(once, 'job-lock-lapses', 'lets a lock expire while the result waits for disk space', [
    'this.#send([...this.#ending], this.#lockMs)',
    'this.#send([], this.#lockMs)',
    'JobLocks',
  ]),
  breaks(
    'replicas do not diverge silently',
    'job-version-ignored',
    'applies an operation before its version is enabled',
    ['operationTraits[given].since <= version', 'true', 'operationNamed'],
  ),
  breaks(once, 'job-batch-repeated', 'applies the repeated batch of a session again', [
    'sequence <= last.sequence',
    'false',
    'applyOnce',
  ]),
  breaks(once, 'job-refusal-kept', 'keeps the writes of a refused operation', [
    'this.#journal.reverse()',
    '[]',
    'Transaction',
  ]),
  breaks(once, 'job-attachments-kept', 'leaves the log and the children of a removed job', [
    'if (job.hasAttachments)',
    'if (false)',
    'eraseJob',
  ]),
  breaks(oneHolder, 'job-token-ignored', "lets a worker complete a job under another's lock", [
    'job.lock?.token !== token',
    'false',
    'heldJob',
  ]),
  breaks(oneHolder, 'lock-fence-repeated', 'gives the requests of one millisecond the same fence', [
    'this.root.fence + 1',
    '0',
    'Transaction',
  ]),
  breaks(
    oneHolder,
    'lock-loss-unnoticed',
    'does not abort the signal of a holder that is cut off',
    [
      'if (leftMs <= 0) return this.#holding?.abort(this.#lost());',
      'if (leftMs <= 0) return;',
      'LockRequest',
    ],
  ),
  breaks('a lease measures silence', 'lock-expires-in-outage', 'counts outages against locks', [
    'this.timeMs - this.root.outagesMs',
    'this.timeMs',
    'Transaction',
  ]),
  breaks(
    'a lease measures silence',
    'quiet-lease-paused',
    'writes nothing while a lease runs out',
    ['lastMs + leaseTickMs : Infinity', 'Infinity : Infinity', 'RecordReplica'],
  ),
  breaks(
    'a lease measures silence',
    'closed-directory-outage',
    'prolongs leases by the time without a process',
    ['Math.min(outageMs, outageMsMax)', 'outageMs', 'Transaction'],
  ),
  breaks(
    'a lease measures silence',
    'frozen-node-awaited',
    'sends a renewal to a frozen node until it times out',
    [
      'upload?.tolerates(seen) || !this.avoids(id)',
      'seen.status === undefined || !this.avoids(id)',
      'NodeHealth',
    ],
  ),
  breaks(once, 'wait-forgotten', 'starts a new watch without the waits of the last', [
    'new Set(this.#waits.values())',
    'new Set()',
    'Waits',
  ]),
];

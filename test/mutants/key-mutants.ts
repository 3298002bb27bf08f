/** Faults in the key-value store. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const expiry = 'a key expires by the time of the log';
const versions = 'a version names one write';

export const keyMutations: readonly Mutation[] = [
  breaks(
    expiry,
    'key-expires-by-estimate',
    "lets a read trust its replica's estimate of the time",
    ['record.untilMs > transaction.root.lastMs', 'false', 'liveKey'],
  ),
  breaks(expiry, 'key-expiry-entry-kept', 'deletes a renewed key at its earlier expiry', [
    'remainingMs === 0',
    'true',
    'expireOne',
  ]),
  breaks(expiry, 'key-increment-renews', 'restarts the expiry of a counter with each increment', [
    'record?.untilMs ??',
    '',
    'incrementKey',
  ]),
  breaks(expiry, 'key-never-swept', 'leaves an expired key in the store of an idle log', [
    'nextSweepMs(transaction) + sweepDelayMs',
    'Infinity',
    'RecordReplica',
  ]),
  breaks(versions, 'key-expect-ignored', 'sets a key whose version is not the expected one', [
    'options.expect !== actual',
    'false',
    'setKey',
  ]),
  breaks(versions, 'key-version-counted', 'counts versions, and so repeats them after a restore', [
    'this.timeMs * fencesPerMs',
    '0',
    'Transaction',
  ]),
];

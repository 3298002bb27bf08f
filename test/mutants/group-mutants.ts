/** Faults in consumer groups and batched appends. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const fencing = 'a stream has one worker at a time';
const delivery = 'every append is delivered';
const accounting = 'no work vanishes silently';
const silence = 'a lease measures silence';

export const groupMutations: readonly Mutation[] = [
  breaks(
    'the store follows live streams',
    'deleted-unscanned',
    'leaves the trims that a group held',
    ['await completeScan(perform, own).catch(unlessMissing);', ';', 'deleteGroup'],
  ),
  breaks(fencing, 'stale-settlement', 'lets a worker settle a lease that has passed to another', [
    '|| item.fence !== settlement.fence',
    '',
    'applyWork',
  ]),
  breaks(fencing, 'claim-before-due', 'claims a stream whose lease has not ended', [
    '&& head.dueMs <= timeMs',
    '',
    'claim',
  ]),
  breaks(delivery, 'workers-not-woken', 'does not wake waiting workers for an append', [
    'changed.push(groupChange(group.name));',
    '',
    'noteAppend',
  ]),
  breaks(
    delivery,
    'append-during-lease',
    'removes a work item although appends arrived during its lease',
    ['position >= stream.tail && fence === undefined', 'fence === undefined', 'acknowledge'],
  ),
  breaks(
    delivery,
    'append-before-scan',
    'starts a stream that the scan has not reached at its tail',
    ['!hasScanned(group, path) ||', '', 'noteAppend'],
  ),
  breaks(delivery, 'aborted-is-acknowledged', 'acknowledges an append whose handler was aborted', [
    'if (this.#scope.reason !== undefined) throw this.#scope.reason;',
    '',
    'Lease',
  ]),
  breaks(delivery, 'trim-past-other-group', 'trims what another group has not acknowledged', [
    'point.position < lowest.position',
    'point.position > lowest.position',
    'trimAcknowledged',
  ]),
  breaks(delivery, 'suspects-together', 'lets one crash use the last attempt of several streams', [
    'item.position < (item.singleUntil ?? 0)',
    'false',
    'leased',
  ]),
  breaks(fencing, 'settlement-moves-back', 'lets a late renewal move a position back', [
    'item.position <= position &&',
    '',
    'isInRange',
  ]),
  breaks(delivery, 'settlement-past-tail', 'acknowledges data that does not exist yet', [
    'end <= tail;',
    'true;',
    'isInRange',
  ]),
  breaks(
    delivery,
    'lower-limit-skips-handler',
    'gives up an append that a worker with a higher limit has released',
    ['&& !wasReleased', '', 'isExhausted'],
  ),
  breaks(
    accounting,
    'removed-lease-not-missed',
    'forgets the rest of a stream that was deleted during its lease',
    ['before.removedTail - after.position', '0', 'settle'],
  ),
  breaks(
    accounting,
    'handler-delete-is-missed',
    'counts a stream that its handler deletes as missed',
    ['isLimitsVersion && item.fence !== undefined', 'false', 'noteRemoval'],
  ),
  breaks(silence, 'outage-counts', 'lets leases expire while there is no leader', [
    '(last?.totalMs ?? 0) + outageMs',
    '0',
    'noteTerm',
  ]),
  breaks(silence, 'outage-stays-open', 'counts the idle time after an election as an outage', [
    '(outagesIn(store)?.term ?? term) < term',
    'false',
    'isOutageOpen',
  ]),
  breaks(silence, 'outage-costs-attempt', 'counts an attempt that an outage has interrupted', [
    '!hadStalled && !hasStalled',
    'false',
    'Lease',
  ]),
  breaks(silence, 'replay-restarts-lease', 'waits out an expired lease again after a replay', [
    'turns.isAfterReplay &&',
    'false &&',
    'awaitWork',
  ]),
  breaks(
    'appends fail separately',
    'batch-shares-conditions',
    'gives an append the conditions of the one before it',
    ['&& isUnconditional(one) && isUnconditional(other)', '', 'hasSameSettings'],
  ),
];

/** Faults in the order and the deadlines of one process's calls. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const order = 'calls take effect in their order';
const deadline = 'a call has one deadline';

export const orderMutations: readonly Mutation[] = [
  breaks(order, 'turns-ignore-each-other', 'lets a read pass the writes before it', [
    'if (this.#conflicts(each.kind, kind)) turn.follow(each)',
    'void each',
    'CallOrder',
  ]),
  breaks(order, 'write-passes-read', 'sends a write before an earlier read of its key has ended', [
    'turn.blocked !== undefined ||',
    '',
    'Session',
  ]),
  breaks(order, 'conditional-write-derived', 'answers a read from a write that had no effect', [
    'request.expect === undefined ? derivations[name] : undefined',
    'derivations[name]',
    'Keys',
  ]),
  breaks(order, 'appends-on-two-channels', 'sends an append beside those of another channel', [
    'return isSame && !this.#isInterrupted',
    'return true',
    'AppendLane',
  ]),
  breaks(order, 'retries-in-any-order', 'repeats appends as their backoffs end', [
    'if (place !== this.#due) return false',
    '',
    'AppendLane',
  ]),
  breaks(order, 'overtaken-append-repeated', 'repeats an append after a later one was stored', [
    'number > this.#lastStored',
    'true',
    'AppendLane',
  ]),
  breaks(order, 'failed-append-arrives-late', 'writes before an unanswered call is revoked', [
    'this.#unrevoked.size === 0',
    'true',
    'Forwarder',
  ]),
  breaks(order, 'lineup-passed', 'lets an append pass one that waits for its content type', [
    '!this.#last.has(path)',
    'true',
    'Lineup',
  ]),
  breaks(deadline, 'held-call-never-overdue', 'holds a retry for another 30 seconds', [
    'if (overdue !== undefined) this.#route.failOverdue(overdue)',
    '',
    'Attachment',
  ]),
  breaks(
    deadline,
    'outage-waited-twice',
    'starts a new deadline for the calls behind a failed one',
    ['this.#outage ??= outage; this.calls -= 1', 'this.calls -= 1', 'Turn'],
  ),
  breaks(deadline, 'own-pause-counted', 'counts a suspension against the deadline', [
    'return nowMs - this.#pausedMs',
    'return nowMs',
    'AwakeTime',
  ]),
  breaks(deadline, 'timeout-in-one-step', 'lets a suspension use up a whole timeout', [
    'Math.ceil(timeoutMs / stepsMax)',
    'timeoutMs',
    'Scope',
  ]),
];

/** Faults in the key-value store. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const expiry = 'a key expires by the time of the log';
const versions = 'a version names one write';
const watch = 'a watch never goes back';
const cached = 'a cached read is current';
const update = 'an update is atomic';

export const keyMutations: readonly Mutation[] = [
  breaks(
    expiry,
    'key-expires-by-estimate',
    "lets a read trust its replica's estimate of the time",
    ['record.untilMs > steadyTimeOf(transaction.root)', 'false', 'liveKey'],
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
    'nextSweepMs(transaction) + (this.#parts.feeds.awaitsExpiry ? 0 : sweepDelayMs)',
    'Infinity',
    'RecordReplica',
  ]),
  breaks(expiry, 'key-time-stands-still', 'stops TTLs while the time of the log stands still', [
    'Math.max(this.timeMs, steadyTimeOf(last), steadyMs)',
    'this.timeMs',
    'Transaction',
  ]),
  breaks(expiry, 'key-time-jumps', 'ends the TTLs of a replica that has just started', [
    'offsetMs < this.#offsetMs - lagMsMax',
    'false',
    'SteadyTime',
  ]),
  breaks(expiry, 'key-step-counted', 'takes the correction of a clock for elapsed time', [
    'leadMs = Math.min(this.#savedLeadMs,',
    'leadMs = Math.max(this.#savedLeadMs,',
    'SteadyTime',
  ]),
  breaks(expiry, 'key-end-not-kept', 'ignores keepTtl', [
    'keepsEnd ? record?.untilMs : undefined',
    'undefined',
    'set',
  ]),
  breaks(versions, 'key-expect-ignored', 'sets a key whose version is not the expected one', [
    'request.expect !== actual',
    'false',
    'set',
  ]),
  breaks(versions, 'key-version-counted', 'counts versions, and so repeats them after a restore', [
    'this.timeMs * fencesPerMs',
    '0',
    'Transaction',
  ]),
  breaks(watch, 'watch-cursor-of-any-feed', "continues another replica's cursor", [
    'cursor?.feed !== feed.id',
    'cursor === undefined',
    'KeyFeeds',
  ]),
  breaks(watch, 'watch-skips-dropped-changes', 'continues a cursor behind the dropped changes', [
    'feed.start += dropped.length',
    '',
    'KeyFeeds',
  ]),
  breaks(watch, 'watch-misses-deletions', 'reports no key that a new list lacks', [
    'for (const key of unlisted.keys()) yield gone(key)',
    '',
    'KeyWatch',
  ]),
  breaks(watch, 'watch-repeats-versions', 'reports every key of a new list', [
    'this.#versions.get(key) === found.version',
    'false',
    'KeyWatch',
  ]),
  breaks(watch, 'watch-expiry-late', 'leaves expired keys to the ordinary sweep', [
    'this.#hasExpiring ||= found.ttlMs !== undefined',
    '',
    'KeyWatch',
  ]),
  breaks(update, 'update-unconditional', "overwrites another process's write", [
    'expect: found?.version ?? null',
    'expect: undefined',
    'KeyUpdates',
  ]),
  breaks(update, 'update-renews', 'drops the expiry of the key', [
    "hasEnd ? 'setKeyValue' : 'setKey'",
    "'setKey'",
    'KeyUpdates',
  ]),
  breaks(update, 'update-out-of-turn', 'passes the earlier calls on its key', [
    'if (turn.blocked !== undefined) await turn.blocked',
    '',
    'KeyUpdates',
  ]),
  breaks(cached, 'cache-misses-writes', 'stamps no changed key', [
    'stamps?.applied(applied.changedKeys, steadyTimeOf(applied.root))',
    'stamps?.applied([], steadyTimeOf(applied.root))',
    'RecordReplica',
  ]),
  breaks(cached, 'cache-stamps-late', 'takes the stamp after the read', [
    'this.#cache?.add(key, start, found)',
    'this.#cache?.add(key, this.#cache.beginRead(key) ?? this.#cache.beginRead(key) ?? start, found)',
    'Keys',
  ]),
  breaks(cached, 'cache-out-of-turn', 'passes a write that was not awaited', [
    'this.#order.isIdle(key) &&',
    '',
    'Keys',
  ]),
  breaks(cached, 'cache-outlives-node', 'answers after a handover', [
    'this.keyStamps?.close();',
    '',
    'Machines',
  ]),
  breaks(cached, 'cache-outlives-thread', "answers after the node's thread has died", [
    'this.#contender?.isRunning === true ? this.#keyStamps : undefined',
    'this.#keyStamps',
    'Attachment',
  ]),
  breaks(
    cached,
    'cache-trusts-dead-thread',
    'waits for the event that reports the end of a thread',
    ['this.#worker.performance.eventLoopUtilization().idle > 0', 'this.#worker.threadId > 0'],
  ),
  breaks(cached, 'cache-in-cluster', 'answers in a member of a cluster', [
    'facts.peerAddress === undefined ? new KeyStamps(clock) : undefined',
    'new KeyStamps(clock)',
    'Machines',
  ]),
  breaks(cached, 'cache-of-any-release', 'uses the counters of another release', [
    'owner.greeting?.release === this.#parts.release',
    'true',
    'Attachment',
  ]),
  breaks(cached, 'cache-never-expires', 'returns a key after its end', [
    'if (ttlMs < ttlMsMin) return undefined;',
    '',
    'KeyCache',
  ]),
  breaks(cached, 'cache-ignores-steps', 'keeps a key that a step of the clock has ended', [
    'leadMs > this.#leadMs + timeGainMsMax',
    'false',
    'KeyStamps',
  ]),
];

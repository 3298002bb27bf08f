/** Faults in shards, reducers, feeds and reads from the end. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const shards = 'shards are invisible';
const reducers = 'trims preserve reduced state';
const pages = 'pages from the end are exact';
const feeds = 'a feed has each append once';
const restores = 'a restore makes no reader skip';
const together = 'appendAll is atomic';
const decisions = 'a decision sees the whole stream';

export const streamMutations: readonly Mutation[] = [
  breaks(feeds, 'feed-keeps-deleted', 'returns the appends of a deleted stream', [
    'if (position === undefined) continue;',
    'continue;',
    'noteShortened',
  ]),
  breaks(feeds, 'feed-passes-gap', 'skips the appends that were trimmed under a reader', [
    'trim > horizon &&',
    'false &&',
    'readPage',
  ]),
  breaks(feeds, 'feed-forgets-gap', 'leaves no marker for a trimmed append', [
    'members.trimOf(entry) > 0',
    'false',
    'compacted',
  ]),
  breaks(feeds, 'feed-without-horizon', 'stops a resumed read at the gaps that it began with', [
    'horizon > 0 &&',
    'false &&',
    'suffixOf',
  ]),
  breaks(feeds, 'backfill-by-stream', 'indexes the appends from before a feed unsorted', [
    'return one.command - other.command;',
    'return 0;',
    'byPlace',
  ]),
  breaks(together, 'append-all-keeps-prefix', 'makes the appends before the one that fails', [
    'forItem(index, append.item.path, () => checkItem(step, append, targets));',
    '{ try { forItem(index, append.item.path, () => checkItem(step, append, targets)); } catch (error) { appends.slice(0, index).forEach((each, i) => appendItem(step, each, i)); throw error; } }',
    'applyAtomic',
  ]),
  breaks(together, 'append-all-before-expiry', 'checks a stream that has expired', [
    'expireStream(step, path, step.timeMs)',
    'false',
    'applyAtomic',
  ]),
  breaks(decisions, 'decision-unconditional', 'appends a decision on outdated messages', [
    '{ ifMatch: expect }',
    '{}',
    'appendAt',
  ]),
  breaks(decisions, 'round-unconditional', 'appends several decisions on outdated messages', [
    'index === 0 ? expect : undefined',
    'index === 0 && expect === null ? expect : undefined',
    'appendAt',
  ]),
  breaks(decisions, 'round-ignores-limit', 'decides on messages that a size limit has dropped', [
    'history.hasSizeLimit === true',
    'false',
    'decisionsOf',
  ]),
  breaks(decisions, 'load-without-beginning', 'returns the rest of a trimmed stream', [
    'start > 0',
    'false',
    'checkLoadable',
  ]),
  breaks(restores, 'restore-unshifted', 'reuses the ids of lost commands', [
    'restoreShiftMin + (lineage % restoreShiftMin)',
    '0',
    'applyRestored',
  ]),
  breaks(restores, 'offset-unchanged', 'continues a stream under its old id after a restore', [
    'offsetIdAt(stream, Infinity) < step.restoredId',
    'false',
  ]),
  breaks(
    shards,
    'create-under-route',
    'lets a stale gateway create a second stream in the default log',
    ['if (found === undefined) checkUnrouted(store, path);', '', 'carryOut'],
  ),
  breaks(
    shards,
    'route-hides-stream',
    'accepts a route although a stream was created under it meanwhile',
    [
      'if (isNewRoute(store, route))',
      'if (!routesIn(store).some((each) => each.prefix === route.prefix))',
      'applyRoute',
    ],
  ),
  breaks(shards, 'relay-repeats-append', 'forwards an append with an unknown outcome again', [
    'this.#request.command.producer !== undefined',
    'true',
    'StreamCall',
  ]),
  breaks(shards, 'relay-writes-for-reader', 'runs a write for a caller that may only read', [
    'right !== required',
    'false',
    'checkedOperation',
  ]),
  breaks(shards, 'listing-skips-streams', 'continues a listing past an incomplete page', [
    'end === undefined || path <= end',
    'true',
    'ShardRouter',
  ]),
  breaks(shards, 'moved-shard-stays', 'keeps running a shard after its replica has moved', [
    '!local.some((log) => log.id === id)',
    'false',
    'HostedShards',
  ]),
  breaks(
    reducers,
    'trim-ignores-binding',
    'trims the input of a reducer that only other gateways have',
    ['[...prefixes, ...this.#prefixes]', 'this.#prefixes', 'Reductions'],
  ),
  breaks(reducers, 'checkpoint-goes-back', 'replaces a checkpoint by an earlier one', [
    'checkpoint.position <= (checkpointOf(store, id)?.position ?? 0)',
    'false',
  ]),
  breaks(
    reducers,
    'state-of-other-version',
    'continues from the state of another reducer version',
    ['saved.version === reducer.version', 'true', 'startOf'],
  ),
  breaks('shards are invisible', 'unrouted-shard-deleted', 'deletes a shard whose route was lost', [
    'isServed && (await anyStreamIn(client, name)) !== undefined',
    'false',
    'deleteUnusedShard',
  ]),
  breaks(
    pages,
    'last-counts-trimmed',
    'counts the trimmed appends of a chunk that is still stored',
    ['end > position || end <= stream.start', 'end > position', 'scanBackward'],
  ),
  breaks(pages, 'last-skips-boundary', 'misses the append that ends between two steps of a scan', [
    'return { position: chunk.start, left };',
    'return { position: chunk.start - 1, left };',
    'scanBackward',
  ]),
  breaks(pages, 'page-passes-before', 'returns appends after the end of a backward page', [
    'page.position <= end.position',
    'true',
    'pageBefore',
  ]),
];

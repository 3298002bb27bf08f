/** Each query of the page, with its input and the permission that the equivalent gRPC or HTTP request needs. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { Inspector } from '../../records/inspector.js';
import type { Allowed, Principal } from '../../server/index.js';
import { coversLog, defaultLog, permissionName, seesLog } from '../../server/index.js';
import type { Streams } from '../../streams/streams.js';
import type { Sources } from './cluster-overview.js';
import { ClusterSurvey } from './cluster-overview.js';
import type { InputOf, Overview, QueryName, ResultOf } from './console-messages.js';
import { overdueMs, rowsMax } from './console-messages.js';
import { consumersIn, logNamesOf } from '../../client/checks/consumer-lags.js';
import { joinedConsumers } from '../../client/checks/consumer-rows.js';
import { feedConsumersIn } from '../../streams/checks/feed-checks.js';
import { FeedBrowser } from './feed-browser.js';
import { GroupBrowser } from './group-browser.js';
import { LogBrowser } from './log-browser.js';
import { RecordBrowser } from './record-browser.js';
import { StreamBrowser } from './stream-browser.js';

const refreshMs = 1000;

/** The list of consumers takes one request per log. */
const consumersRefreshMs = 5000;
const consumersTimeoutMs = 3000;

/** Takes the place of a result that is late. The result still follows, and is never a string. */
export const overdue = 'overdue';

type Results<Result> = AsyncIterable<Result | typeof overdue>;

export interface Query<Result = unknown> {
  /** Throws unless the caller has the permission now. */
  authorize(): Allowed;
  results(signal: AbortSignal): Results<Result>;
  /** Counts against the `streams` limit in the access file. */
  readonly isReader?: boolean;
  /** Counts against `bytesPerSecond`. */
  readonly isMetered?: boolean;
  /** What was read for a result without being sent. It is metered too. */
  scannedBytes?(result: Result): number;
}

/** Throws if the request is invalid. */
export type OpenQuery = (
  request: { name: QueryName; input: object },
  principal: Principal,
) => Query;

type QueryTable<Names extends QueryName> = {
  readonly [Name in Names]: (input: InputOf<Name>, principal: Principal) => Query<ResultOf<Name>>;
};

const { text, offset, flag } = optionTypes;

const inputTypes: {
  readonly [Name in QueryName]: [
    OptionTypes<InputOf<Name>>,
    required: (keyof InputOf<Name> & string)[],
  ];
} = {
  overview: [{}, []],
  consumers: [{}, []],
  cursors: [{ log: text }, ['log']],
  entries: [{ log: text, from: offset, before: offset, timeMs: offset }, ['log']],
  entry: [{ log: text, offset, at: offset }, ['log', 'offset', 'at']],
  search: [{ log: text, text, from: offset }, ['log', 'text', 'from']],
  streams: [{ prefix: text, after: text }, ['prefix']],
  stream: [{ path: text }, ['path']],
  streamData: [{ path: text, from: text, at: offset, isBefore: flag }, ['path', 'from', 'at']],
  streamTail: [{ path: text }, ['path']],
  streamSearch: [{ path: text, text, from: text, at: offset }, ['path', 'text', 'from', 'at']],
  feeds: [{}, []],
  feed: [{ prefix: text }, ['prefix']],
  feedEvents: [{ prefix: text }, ['prefix']],
  feedEvent: [{ prefix: text, position: text, at: offset }, ['prefix', 'position', 'at']],
  groups: [{}, []],
  group: [{ name: text }, ['name']],
  queues: [{ prefix: text, after: text }, ['prefix']],
  jobs: [{ queue: text, state: text, after: text }, ['queue', 'state']],
  job: [{ queue: text, id: text }, ['queue', 'id']],
  jobValue: [{ queue: text, id: text, field: text, at: offset }, ['queue', 'id', 'field', 'at']],
  keys: [{ prefix: text, after: text }, ['prefix']],
  key: [{ key: text }, ['key']],
  keyValue: [{ key: text, at: offset }, ['key', 'at']],
  locks: [{ prefix: text, after: text }, ['prefix']],
};

export function queriesOn(sources: Sources, inspector: Inspector): OpenQuery {
  const table: QueryTable<QueryName> = {
    ...logQueries(sources),
    ...consumerQueries(sources),
    ...streamQueries(sources),
    ...feedQueries(sources),
    ...groupQueries(sources),
    ...recordQueries(new RecordBrowser(inspector)),
  };
  return <Name extends QueryName>(
    { name, input }: { name: Name; input: InputOf<Name> },
    principal: Principal,
  ) => {
    if (typeof name !== 'string' || !Object.hasOwn(table, name)) {
      throw new LogLogError('INVALID_ARGUMENT', 'unknown console query; reload the page');
    }
    const [types, required] = inputTypes[name];
    checkOptions(name, input, types, required);
    return table[name](input, principal);
  };
}

function consumerQueries(sources: Sources): QueryTable<'consumers'> {
  const { client } = sources;
  const list = async (principal: Principal): Promise<ResultOf<'consumers'>> => {
    const { rules } = principal.demand('status');
    const logs = [null, ...(await logNamesOf(client, consumersTimeoutMs))].filter(
      (log) =>
        rules.rights.has('read') && coversLog(rules, 'read', permissionName(log ?? defaultLog)),
    );
    const parts = [consumersIn(client, logs, consumersTimeoutMs)];
    // Feeds belong to the default log.
    if (logs.includes(null))
      parts.push(feedConsumersIn(client, consumersTimeoutMs, sources.streams?.()));
    const { rows, ...missing } = joinedConsumers(...(await Promise.all(parts)));
    return { ...missing, rows: rows.slice(0, rowsMax), count: rows.length };
  };
  return {
    consumers: (_input, principal) => ({
      authorize: () => principal.demand('status'),
      results: (signal) => polled(() => list(principal), signal, consumersRefreshMs),
    }),
  };
}

function logQueries(
  sources: Sources,
): QueryTable<'overview' | 'cursors' | 'entries' | 'entry' | 'search'> {
  const { client } = sources;
  const survey = new ClusterSurvey(sources);
  const overviewFor = async (principal: Principal): Promise<Overview> => {
    const rules = (): Allowed['rules'] => principal.demand('status').rules;
    const reads = (log = defaultLog): boolean =>
      rules().rights.has('read') && coversLog(rules(), 'read', log);
    // The routes are stream data.
    const routes = reads() ? await survey.routes() : [];
    return survey.overview({ sees: (log) => seesLog(rules(), permissionName(log)), reads }, routes);
  };
  const onLog = <Result>(
    name: string,
    principal: Principal,
    read: (browser: LogBrowser, signal: AbortSignal) => Results<Result>,
  ): Query<Result> => ({
    authorize: () => principal.demand('read', 'read', permissionName(name || defaultLog)),
    results: (signal) =>
      read(
        new LogBrowser(name === '' ? client : client.log(name), signal, name || undefined),
        signal,
      ),
  });
  return {
    overview: (_input, principal) => ({
      authorize: () => principal.demand('status'),
      results: (signal) => polled(() => overviewFor(principal), signal),
    }),
    cursors: ({ log }, principal) =>
      onLog(log, principal, (browser, signal) => polled(() => browser.cursors(), signal)),
    entries: ({ log, ...position }, principal) => ({
      ...onLog(log, principal, (browser) => browser.ranges(position)),
      isReader: true,
      isMetered: true,
    }),
    entry: ({ log, offset, at }, principal) => ({
      ...onLog(log, principal, (browser) => single(() => browser.entry(offset, at))),
      isMetered: true,
    }),
    search: ({ log, text: wanted, from }, principal) => ({
      ...onLog(log, principal, (browser) => browser.search(wanted, from)),
      isReader: true,
      isMetered: true,
      scannedBytes: ({ scannedBytes }) => scannedBytes,
    }),
  };
}

function streamQueries(sources: Sources): QueryTable<QueryName & `stream${string}`> {
  const onPath = <Result>(
    path: string,
    principal: Principal,
    read: (browser: StreamBrowser, signal: AbortSignal) => Results<Result>,
  ): Query<Result> => ({
    authorize: () => principal.demandNamed('read a stream', 'read', path),
    results(signal) {
      const streams = streamsOf(sources);
      const rules = (): Allowed['rules'] => principal.authenticate('read a stream').rules;
      return read(new StreamBrowser(streams, rules, signal), signal);
    },
  });
  return {
    streams: ({ prefix, after }, principal) =>
      onPath(prefix, principal, (browser, signal) =>
        polled(() => browser.list(prefix, after), signal),
      ),
    stream: ({ path }, principal) =>
      onPath(path, principal, (browser, signal) => polled(() => browser.details(path), signal)),
    streamData: ({ path, isBefore, ...place }, principal) => ({
      ...onPath(path, principal, (browser) =>
        single(() => (isBefore ? browser.before(path, place) : browser.after(path, place))),
      ),
      isMetered: true,
    }),
    streamTail: ({ path }, principal) => ({
      ...onPath(path, principal, (browser) => browser.follow(path)),
      isReader: true,
      isMetered: true,
    }),
    streamSearch: ({ path, text: wanted, ...start }, principal) => ({
      ...onPath(path, principal, (browser) => browser.search(path, wanted, start)),
      isReader: true,
      isMetered: true,
      scannedBytes: ({ scannedBytes }) => scannedBytes,
    }),
  };
}

/** Feeds have no HTTP interface, so a client that is restricted to stream prefixes sees none. */
function feedQueries(sources: Sources): QueryTable<QueryName & `feed${string}`> {
  const onFeeds = <Result>(
    principal: Principal,
    read: (browser: FeedBrowser, signal: AbortSignal) => Results<Result>,
  ): Query<Result> => ({
    authorize: () => principal.demand('read', 'read', defaultLog),
    results: (signal) => read(new FeedBrowser(streamsOf(sources), signal), signal),
  });
  return {
    feeds: (_input, principal) =>
      onFeeds(principal, (browser, signal) => polled(() => browser.list(), signal)),
    feed: ({ prefix }, principal) =>
      onFeeds(principal, (browser, signal) => polled(() => browser.details(prefix), signal)),
    feedEvents: ({ prefix }, principal) => ({
      ...onFeeds(principal, (browser, signal) => polled(() => browser.newest(prefix), signal)),
      isReader: true,
      isMetered: true,
      scannedBytes: ({ scannedBytes }) => scannedBytes,
    }),
    feedEvent: ({ prefix, position, at }, principal) => ({
      ...onFeeds(principal, (browser) => single(() => browser.event(prefix, position, at))),
      isMetered: true,
    }),
  };
}

/** Groups have no HTTP interface, so a client that is restricted to stream prefixes sees none. */
function groupQueries(sources: Sources): QueryTable<'groups' | 'group'> {
  const onGroups = <Result>(
    principal: Principal,
    read: (browser: GroupBrowser) => Promise<Result>,
  ): Query<Result> => {
    const authorize = (): Allowed => principal.demand('read', 'read', defaultLog);
    return {
      authorize,
      results: (signal) =>
        polled(() => read(new GroupBrowser(streamsOf(sources), () => authorize().rules)), signal),
    };
  };
  return {
    groups: (_input, principal) => onGroups(principal, (browser) => browser.list()),
    group: ({ name }, principal) => ({
      ...onGroups(principal, (browser) => browser.details(name)),
      isMetered: true,
    }),
  };
}

/** Keys, locks and jobs have the permissions of the default log. */
function recordQueries(browser: RecordBrowser): QueryTable<keyof RecordBrowser> {
  const query =
    <Input, Result>(read: (input: Input) => Promise<Result>) =>
    (input: Input, principal: Principal): Query<Result> => ({
      authorize: () => principal.demand('read', 'read', defaultLog),
      results: (signal) => polled(() => read(input), signal),
      isMetered: true,
    });
  return {
    queues: query((input) => browser.queues(input)),
    jobs: query((input) => browser.jobs(input)),
    job: query((input) => browser.job(input)),
    jobValue: query((input) => browser.jobValue(input)),
    keys: query((input) => browser.keys(input)),
    key: query((input) => browser.key(input)),
    keyValue: query((input) => browser.keyValue(input)),
    locks: query((input) => browser.locks(input)),
  };
}

function streamsOf(sources: Sources): Streams {
  const streams = sources.streams?.();
  if (streams !== undefined) return streams;
  throw new LogLogError(
    'UNAVAILABLE',
    "streams are not open on this node yet; see 'loglog status', and the node's log",
  );
}

async function* single<Result>(read: () => Promise<Result>): AsyncGenerator<Result> {
  yield await read();
}

async function* polled<Result>(
  read: () => Promise<Result>,
  signal: AbortSignal,
  intervalMs: number = refreshMs,
): Results<Result> {
  for (;;) {
    const reading = read();
    if (await isLate(reading)) yield overdue;
    yield await reading;
    await sleep(intervalMs, undefined, { signal });
  }
}

async function isLate(reading: Promise<unknown>): Promise<boolean> {
  const timer = new AbortController();
  try {
    const late = sleep(overdueMs, true, { signal: timer.signal, ref: false });
    return await Promise.race([reading.then(() => false), late]);
  } finally {
    timer.abort();
  }
}

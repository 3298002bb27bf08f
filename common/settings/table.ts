/**
 * Every setting of `Node.start`, `open` and `loglog serve`, by the name of its option. The flag `--retain-bytes` also
 * defines the variable LOGLOG_RETAIN_BYTES and the configuration key `retain-bytes`. The help keeps the order of the rows.
 */
import { bodyBytesMax } from '../../proto/limits.js';
import type { OptionType, Syntax } from './syntax.js';
import * as syntax from './syntax.js';

/** `start` is `Node.start`. */
type EntryPoint = 'start' | 'open' | 'serve';

interface Details {
  readonly help?: string;
  readonly heading?: string;
  /** The default and range of a node's integer option. A default of Infinity means no limit. */
  readonly integer?: { readonly default: number; readonly min: number; readonly max?: number };
}

export interface Setting<Value = unknown> extends Syntax<Value>, Details {
  readonly acceptedBy: Partial<Record<EntryPoint, true>>;
  /** Includes the placeholder of the value. It is empty for an option that has neither flag nor variable. */
  readonly flag: string;
}

function rowFor<Entries extends Setting['acceptedBy']>(acceptedBy: Entries) {
  return <Value, Given extends Details>(kind: Syntax<Value>, flag = '', details?: Given) =>
    Object.assign({ acceptedBy, flag }, kind, details);
}

function under<Rows extends Record<string, Setting>>(heading: string, rows: Rows): Rows {
  const entries = Object.entries(rows).map(([name, row]) => [name, { ...row, heading }]);
  return Object.fromEntries(entries) as Rows;
}

const node = rowFor({ start: true, open: true, serve: true });
const embeddedNode = rowFor({ start: true, open: true });
const openAndServe = rowFor({ open: true, serve: true });
const open = rowFor({ open: true });
const serve = rowFor({ serve: true });

const mebibyte = 2 ** 20;

/** Roughly what the records of one staged body cost; every quota of staged bytes includes it. */
export const stagedOverheadBytes = 512;

/** With less, the largest body would never fit, and its producer would wait forever. */
const stagingBytesMin = bodyBytesMax + stagedOverheadBytes;

export const settingTable = {
  id: node(syntax.text, '--id <id>', { help: 'node id, such as n1' }),
  clusterName: node(syntax.text, '--cluster-name <name>', {
    help: 'cluster name; must match on all nodes',
  }),
  zone: node(syntax.zone, '--zone <name>', {
    help: 'failure domain of this node, such as its host or rack',
  }),
  directory: node(syntax.path, '--data <directory>', { help: 'data directory of this node' }),
  volumeBytes: node(syntax.size, '--volume-bytes <size>', {
    help: 'disk space for the data directory, if the file system does not report its quota',
    integer: { default: Infinity, min: mebibyte },
  }),
  listen: node(syntax.listenAddress, '--listen <host:port>', {
    help: 'listen address for clients',
  }),
  peers: node(syntax.peers, '--peers <id=host:port,...>', {
    help: 'peer addresses of all nodes, including this one; with LOGLOG_SECRET, their hosts suffice',
  }),
  join: node(syntax.peerAddresses, '--join <host:port,...>', {
    help: 'join a running cluster through these peer addresses (instead of --peers)',
  }),
  peerListen: node(syntax.listenAddress, '--peer-listen <host:port>', {
    help: 'listen address for peers (default: from --peers)',
  }),
  advertise: node(syntax.address, '--advertise <host:port>', {
    help: 'address advertised to clients (default: --listen)',
  }),
  http: node(syntax.listenAddress, '--http <host:port>', {
    help: 'listen address for /metrics, /livez and /readyz',
  }),
  confirmLineage: node(syntax.wholeNumber, '--confirm-lineage <number>', {
    help: 'start this restored or recovered lineage although its peers are silent',
  }),
  logger: embeddedNode(syntax.object),
  thread: embeddedNode(syntax.boolean),
  ...under('Security:', {
    tls: embeddedNode(syntax.object),
    'tls.cert': node(syntax.path, '--tls-cert <file>', { help: 'node certificate (PEM)' }),
    'tls.key': node(syntax.path, '--tls-key <file>', { help: 'node private key (PEM)' }),
    'tls.ca': node(syntax.path, '--tls-ca <file>', {
      help: 'CA certificate used to verify peers and clients (PEM)',
    }),
    // The process list would show a flag. secret-variables.ts reads the variables.
    secret: node(syntax.text),
    access: node(syntax.path, '--access <file>', {
      help: 'access control file with clients and their permissions',
    }),
    insecure: node(syntax.boolean, '--insecure', {
      help: 'allow connections without TLS or authentication',
    }),
  }),
  ...under('Retention (by default, your own entries are kept forever):', {
    retainBytes: node(syntax.size, '--retain-bytes <size>', {
      help: 'maximum log size, such as 100GB',
      integer: { default: Infinity, min: 64 * 1024 },
    }),
    retainAgeMs: node(syntax.age, '--retain-age <duration>', {
      help: 'maximum entry age, such as 30d',
      integer: { default: Infinity, min: 1000 },
    }),
    retainFreeBytes: node(syntax.sizeOrZero, '--retain-free <size>', {
      help: 'trim the log to keep this much disk space free',
      integer: { default: 0, min: 0 },
    }),
    keepHistory: node(syntax.boolean, '--keep-history', {
      help: 'also keep the superseded entries of streams and state machines',
    }),
  }),
  ...under('Archive (retention then only frees disk space):', {
    archive: node(syntax.archiveUrl, '--archive <url>', {
      help: "copy the log to s3://bucket/prefix or file:///path; 'off' ends archiving",
    }),
    archiveIntervalMs: node(syntax.durationWithUnit, '--archive-interval <duration>', {
      help: 'how often new entries are uploaded',
      integer: { default: 60_000, min: 1000 },
    }),
    archiveRetainAgeMs: node(syntax.age, '--archive-retain-age <duration>', {
      help: 'maximum entry age in the archive, such as 365d',
      integer: { default: Infinity, min: 1000 },
    }),
  }),
  ...under('Tuning:', {
    segmentBytesMax: node(syntax.size, '--segment-bytes <bytes>', {
      help: 'segment file size; fixed at bootstrap',
      integer: { default: 64 * mebibyte, min: 64 * 1024, max: 1024 * mebibyte },
    }),
    electionTimeoutMs: node(syntax.durationOrZero, '--election-timeout <duration>', {
      help: 'time without a heartbeat before an election',
      integer: { default: 1000, min: 20, max: 600_000 },
    }),
    recentBytesMax: node(syntax.size, '--recent-bytes <bytes>', {
      help: 'cache size for recent entries',
      integer: { default: 32 * mebibyte, min: mebibyte },
    }),
    stagingBytesMax: node(syntax.size, '--staging-bytes <bytes>', {
      help: 'memory limit for staged uploads',
      integer: { default: 64 * mebibyte, min: stagingBytesMin },
    }),
    stagingClientBytesMax: node(syntax.size, '--staging-client-bytes <bytes>', {
      help: 'per-client memory limit for staged uploads',
      integer: { default: 32 * mebibyte, min: stagingBytesMin },
    }),
    stagedAgeMsMax: node(syntax.durationOrZero, '--staged-age <duration>', {
      help: 'expiry time of unused staged uploads',
      integer: { default: 30_000, min: 100 },
    }),
    referenceWaitMs: node(syntax.durationOrZero, '--reference-wait <duration>', {
      help: 'time to wait for an upload before fetching it from the leader',
      integer: { default: 20, min: 0, max: 60_000 },
    }),
    peerInflightBytesMax: node(syntax.size, '--peer-inflight-bytes <bytes>', {
      help: 'maximum unacknowledged data per peer',
      integer: { default: 16 * mebibyte, min: mebibyte },
    }),
    checkpointBytesMax: node(syntax.size, '--checkpoint-bytes <bytes>', {
      help: 'log growth between checkpoints; bounds replay at startup',
      integer: { default: 64 * mebibyte, min: 4096 },
    }),
    scrubBytesPerSecondMax: node(syntax.size, '--scrub-rate <bytes>', {
      help: 'read rate of the background corruption scan, per second',
      integer: { default: 8 * mebibyte, min: 64 * 1024 },
    }),
    scrubIntervalMs: node(syntax.durationWithUnit, '--scrub-interval <duration>', {
      help: 'pause between corruption scans',
      integer: { default: 3_600_000, min: 100, max: 2 ** 31 - 1 },
    }),
  }),
  ...under('Streams:', {
    streams: serve(syntax.listenAddress, '--streams [host:port]', {
      help: 'serve named streams over HTTP',
    }),
    streamsOrigins: serve(syntax.text, '--streams-origins <origin,...>', {
      help: 'other web origins allowed to use --streams (CORS)',
    }),
    streamsThreads: serve(syntax.text, '--streams-threads <count>', {
      help: "threads that serve --streams, including the node's own (default: 1)",
    }),
    hotBytes: openAndServe(syntax.size, '--streams-hot-bytes <size>', {
      help: 'stream data kept locally with tiering (default: 128MiB)',
    }),
    longPollMs: openAndServe(syntax.duration, '--long-poll <duration>', {
      help: 'long-poll timeout for --streams (default: 20s)',
    }),
  }),
  ...under('Console:', {
    console: serve(syntax.boolean, '--console', {
      help: 'serve the read-only web console at /console/ on --http',
    }),
    consoleOrigins: serve(syntax.text, '--console-origins <origin,...>', {
      help: 'further origins of the console, such as a reverse proxy',
    }),
  }),
  logLevel: serve(syntax.text, '--log-level <level>'),
  timeout: serve(syntax.duration, '--timeout <duration>'),
  // `open` reads the variables of these flags of the client commands.
  token: open(syntax.token, '--token <token>'),
  cluster: open(syntax.clientAddresses, '--cluster <host:port,...>'),
  'tls.serverName': open(syntax.text, '--tls-server-name <name>'),
  temporary: open(syntax.boolean),
  handleSignals: open(syntax.boolean),
  exclusive: open(syntax.boolean),
};

export type SettingName = keyof typeof settingTable;

type NamesWith<Shape> = {
  [Name in SettingName]: (typeof settingTable)[Name] extends Shape ? Name : never;
}[SettingName];

export type IntegerName = NamesWith<{ readonly integer: object }>;
type NameIn<Entry extends EntryPoint> = NamesWith<{ readonly acceptedBy: Record<Entry, true> }>;
export type OptionName<Entry extends EntryPoint> = Exclude<NameIn<Entry>, `tls.${string}`>;

export const settingRows = Object.entries<Setting>(settingTable) as [SettingName, Setting][];

/** The configuration key, such as `retain-bytes`. It is empty without a flag. */
export function keyOf({ flag }: Setting): string {
  return flag.replace(/^--| .*/g, '');
}

export function optionTypesOf<Entry extends EntryPoint>(
  entry: Entry,
): Record<OptionName<Entry>, OptionType> {
  const rows = settingRows.filter(([name, row]) => row.acceptedBy[entry] && !name.includes('.'));
  const types = rows.map(([name, { type }]) => [name, type]);
  return Object.fromEntries(types) as Record<OptionName<Entry>, OptionType>;
}

/** Returns a copy of the options with the value of a row, whose name can be `tls.cert`. */
export function withOption<Options extends { readonly tls?: object | undefined }>(
  options: Options,
  name: string,
  value: unknown,
): Options {
  return name.startsWith('tls.')
    ? { ...options, tls: { ...options.tls, [name.slice('tls.'.length)]: value } }
    : { ...options, [name]: value };
}

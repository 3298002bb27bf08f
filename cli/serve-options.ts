/** What `loglog serve` can be told: each flag is also a variable, and a key of the configuration file. */
import { Option } from 'commander';
import { formatDuration } from '../common/parse/duration.js';
import type { NodeOptions } from '../index.js';
import { defaults } from '../server/index.js';
import type { LogLevel } from './command-options.js';
import {
  logLevelOption,
  parseAddress,
  parseAddresses,
  parseBytes,
  parseDurationOrZero,
  parseListenAddress,
  parsePeers,
  retentionOptions,
  timeoutOption,
} from './command-options.js';
import type { NamedOptions } from './configuration.js';
import { parsePath } from './paths.js';
import type { StreamsFlags } from './serve-streams.js';
import { longPollOption, streamsPort } from './serve-streams.js';

type Tuning = Exclude<keyof typeof defaults, `retain${string}`>;

const tuning: readonly (readonly [name: Tuning, flags: string, what: string])[] = [
  ['segmentBytesMax', '--segment-bytes <bytes>', 'size of log files; fixed on the first start'],
  ['electionTimeoutMs', '--election-timeout <duration>', 'replace a leader silent for this long'],
  ['recentBytesMax', '--recent-bytes <bytes>', 'memory for the newest entries'],
  ['stagingBytesMax', '--staging-bytes <bytes>', 'memory for uploads not committed yet'],
  ['stagingClientBytesMax', '--staging-client-bytes <bytes>', 'the same, for each client'],
  ['stagedAgeMsMax', '--staged-age <duration>', 'drop uploads not appended for this long'],
  ['referenceWaitMs', '--reference-wait <duration>', 'wait for an upload, then ask the leader'],
  ['peerInflightBytesMax', '--peer-inflight-bytes <bytes>', 'unacknowledged data for each node'],
  ['checkpointBytesMax', '--checkpoint-bytes <bytes>', 'at most this much log is read at a start'],
  ['scrubBytesPerSecondMax', '--scrub-rate <bytes>', 'log checked for corruption per second'],
  ['scrubIntervalMs', '--scrub-interval <duration>', 'pause between two such checks'],
];

/** For `Node.start`, by the names that it has for them. */
export const nodeOptions: NamedOptions = {
  id: new Option('--id <id>', 'name of this node, such as n1'),
  clusterName: new Option('--cluster-name <name>', 'name of the cluster, the same on every node'),
  directory: new Option('--data <directory>', 'data directory of this node').argParser(parsePath),
  listen: address('--listen <host:port>', 'listen here for clients'),
  peers: new Option(
    '--peers <id=host:port,...>',
    'all nodes of the cluster, with the addresses where they reach each other',
  ).argParser(parsePeers),
  join: new Option(
    '--join <host:port,...>',
    'in place of --peers, for a new node of a running cluster: where other nodes listen',
  ).argParser(parseAddresses),
  peerListen: address(
    '--peer-listen <host:port>',
    'listen here for other nodes (default: as in --peers)',
  ),
  advertise: new Option(
    '--advertise <host:port>',
    'address for clients (default: as in --listen)',
  ).argParser(parseAddress),
  http: address('--http <host:port>', 'answer /metrics, /livez and /readyz here'),
  tls: {
    cert: security('--tls-cert <file>', 'certificate of this node, PEM'),
    key: security('--tls-key <file>', 'its key'),
    ca: security('--tls-ca <file>', 'authority of the other nodes and of clients'),
  },
  access: security('--access <file>', 'which clients may do what'),
  insecure: security('--insecure', 'let strangers on the network use this node'),
  ...retentionOptions(),
  ...Object.fromEntries(
    tuning.map(([name, ...described]) => [name, tuningOption(name, ...described)]),
  ),
} satisfies { readonly [Name in keyof NodeOptions]?: Option | NamedOptions };

/** For the process around the node. */
export const processOptions: readonly Option[] = [
  new Option('--streams [host:port]', 'serve named streams over HTTP')
    .argParser(parseListenAddress)
    .preset(`127.0.0.1:${streamsPort}`)
    .helpGroup('Streams:'),
  longPollOption(),
  logLevelOption('info'),
  timeoutOption('the start'),
];

export interface ProcessOptions extends StreamsFlags {
  /** Streams are kept there, too. */
  readonly data: string;
  readonly logLevel: LogLevel;
  /** Milliseconds. */
  readonly timeout?: number;
}

function address(flags: string, what: string): Option {
  return new Option(flags, what).argParser(parseListenAddress);
}

function security(flags: string, what: string): Option {
  const option = new Option(flags, what).helpGroup('Security:');
  return option.required ? option.argParser(parsePath) : option;
}

function tuningOption(name: Tuning, flags: string, what: string): Option {
  const value = defaults[name];
  const isSize = flags.endsWith('<bytes>');
  return new Option(flags, what)
    .default(value, isSize ? `${value / 2 ** 20}MiB` : formatDuration(value))
    .argParser(isSize ? parseBytes : parseDurationOrZero)
    .helpGroup('Tuning:');
}

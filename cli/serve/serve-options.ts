/** The options of `loglog serve`. Each flag is also an environment variable and a key of the configuration file. */
import { Option } from 'commander';
import { formatDuration } from '../../common/parse/duration.js';
import { defaultPeerPort, parsePeerHosts } from '../../common/parse/host-lists.js';
import { hasSecret } from '../../common/secret/secret-variables.js';
import type { NodeOptions } from '../../index.js';
import { defaults, parseZone } from '../../server/index.js';
import { archiveOptions } from './archive-options.js';
import type { LogLevel } from '../shared/command-options.js';
import {
  addressList,
  keepHistoryOption,
  logLevelOption,
  parseAddress,
  parseBytes,
  parseDurationOrZero,
  parseListenAddress,
  retentionOptions,
  timeoutOption,
} from '../shared/command-options.js';
import type { NamedOptions } from './configuration.js';
import { parsePath } from '../../common/paths.js';
import type { ConsoleFlags } from './serve-console.js';
import { consoleOptions } from './serve-console.js';
import type { StreamsFlags } from './serve-streams.js';
import {
  hotBytesOption,
  longPollOption,
  streamsOriginsOption,
  streamsPort,
  threadsOption,
} from './serve-streams.js';

type Tuning = Exclude<keyof typeof defaults, `${'retain' | 'archive'}${string}`>;

const tuning: readonly (readonly [name: Tuning, flags: string, what: string])[] = [
  ['segmentBytesMax', '--segment-bytes <bytes>', 'segment file size; fixed at bootstrap'],
  [
    'electionTimeoutMs',
    '--election-timeout <duration>',
    'time without a heartbeat before an election',
  ],
  ['recentBytesMax', '--recent-bytes <bytes>', 'cache size for recent entries'],
  ['stagingBytesMax', '--staging-bytes <bytes>', 'memory limit for staged uploads'],
  [
    'stagingClientBytesMax',
    '--staging-client-bytes <bytes>',
    'per-client memory limit for staged uploads',
  ],
  ['stagedAgeMsMax', '--staged-age <duration>', 'expiry time of unused staged uploads'],
  [
    'referenceWaitMs',
    '--reference-wait <duration>',
    'time to wait for an upload before fetching it from the leader',
  ],
  ['peerInflightBytesMax', '--peer-inflight-bytes <bytes>', 'maximum unacknowledged data per peer'],
  [
    'checkpointBytesMax',
    '--checkpoint-bytes <bytes>',
    'log growth between checkpoints; bounds replay at startup',
  ],
  [
    'scrubBytesPerSecondMax',
    '--scrub-rate <bytes>',
    'read rate of the background corruption scan, per second',
  ],
  ['scrubIntervalMs', '--scrub-interval <duration>', 'pause between corruption scans'],
];

/** The flags that configure the node, keyed by the option names of `Node.start`. */
export const nodeOptions: NamedOptions = {
  id: new Option('--id <id>', 'node id, such as n1'),
  clusterName: new Option('--cluster-name <name>', 'cluster name; must match on all nodes'),
  zone: new Option(
    '--zone <name>',
    'failure domain of this node, such as its host or rack',
  ).argParser(parseZone),
  directory: new Option('--data <directory>', 'data directory of this node').argParser(parsePath),
  volumeBytes: new Option(
    '--volume-bytes <size>',
    'disk space for the data directory, if the file system does not report its quota',
  ).argParser(parseBytes),
  listen: address('--listen <host:port>', 'listen address for clients'),
  peers: new Option(
    '--peers <id=host:port,...>',
    'peer addresses of all nodes, including this one; with LOGLOG_SECRET, their hosts suffice',
  ).argParser((text) => parsePeerHosts(text, hasSecret(process.env))),
  join: new Option(
    '--join <host:port,...>',
    'join a running cluster through these peer addresses (instead of --peers)',
  ).argParser(addressList(defaultPeerPort)),
  peerListen: address(
    '--peer-listen <host:port>',
    'listen address for peers (default: from --peers)',
  ),
  advertise: new Option(
    '--advertise <host:port>',
    'address advertised to clients (default: --listen)',
  ).argParser(parseAddress),
  http: address('--http <host:port>', 'listen address for /metrics, /livez and /readyz'),
  tls: {
    cert: security('--tls-cert <file>', 'node certificate (PEM)'),
    key: security('--tls-key <file>', 'node private key (PEM)'),
    ca: security('--tls-ca <file>', 'CA certificate used to verify peers and clients (PEM)'),
  },
  access: security('--access <file>', 'access control file with clients and their permissions'),
  insecure: security('--insecure', 'allow connections without TLS or authentication'),
  ...retentionOptions(),
  keepHistory: keepHistoryOption(),
  ...archiveOptions(),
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
  streamsOriginsOption(),
  threadsOption(),
  hotBytesOption(),
  longPollOption(),
  ...consoleOptions(),
  logLevelOption('info'),
  timeoutOption('startup'),
];

export interface ProcessOptions extends StreamsFlags, ConsoleFlags {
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

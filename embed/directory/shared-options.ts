/** Which options apply when the processes of a data directory have passed different ones. */
import { isDeepStrictEqual } from 'node:util';
import { LogLogError } from '../../proto/errors.js';
import { resolveOptions } from '../../server/settings/options.js';
import type { SharedOptions } from './plan.js';
import { nodeOptionsOf } from './plan.js';

type Name = keyof SharedOptions;

/** These can delete data, so a takeover never introduces them. */
const deleting: ReadonlySet<string> = new Set([
  'retainBytes',
  'retainAgeMs',
  'retainFreeBytes',
  'archiveRetainAgeMs',
  'volumeBytes',
] satisfies Name[]);

/** The same file can have another path in each container or release directory. */
const paths: ReadonlySet<string> = new Set(['tls', 'access'] satisfies Name[]);

/** These decide what the node is, so adding one cannot wait for the next takeover. */
const defining: ReadonlySet<string> = new Set([
  'peers',
  'join',
  'peerListen',
  'listen',
  'http',
  'zone',
  'archive',
  'keepHistory',
] satisfies Name[]);

/** The options of a directory, as one process knows them. */
export class KnownOptions {
  readonly own: SharedOptions;
  /** Those of the latest owner. */
  #current: SharedOptions | undefined;
  /** Those of all owners so far. A script that wins the lock after a crash has none of them. */
  #seen: SharedOptions = {};

  constructor(own: SharedOptions) {
    this.own = own;
  }

  noteOwner(options: SharedOptions): void {
    this.#current = options;
    this.#seen = { ...this.#seen, ...options };
  }

  /** Those of the previous owners, and those of this process that they had not set, unless the two do not fit together. */
  get forTakeover(): SharedOptions {
    if (this.#current === undefined) return this.own;
    const own = Object.entries(this.own);
    const ownPaths = Object.fromEntries(own.filter(([name]) => paths.has(name)));
    const added = Object.fromEntries(own.filter(([name, value]) => mayAdd(name, value)));
    const candidates = [
      { ...added, ...this.#seen, ...ownPaths },
      { ...this.#current, ...ownPaths },
    ];
    return candidates.find(areValid) ?? this.#current;
  }

  /** The options for which this process should replace the owner. */
  get missing(): string[] {
    return Object.keys(this.forTakeover).filter(
      (name) => !(name in (this.#current ?? {})) && (defining.has(name) || name in this.#seen),
    );
  }

  /** The options of this process that are not in effect. */
  get conflicts(): string[] {
    const [owner, own] = [this.#current ?? {}, this.own];
    return (Object.keys(own) as Name[]).filter((name) =>
      paths.has(name) ? !(name in owner) : !isDeepStrictEqual(own[name], owner[name]),
    );
  }
}

function mayAdd(name: string, value: unknown): boolean {
  const deletes = deleting.has(name) || (name === 'archive' && value === 'off');
  // The node would not start with another segment size than it was created with.
  return !deletes && name !== 'segmentBytesMax';
}

function areValid(options: SharedOptions): boolean {
  try {
    resolveOptions(nodeOptionsOf({ directory: '.', options }));
    return true;
  } catch {
    return false;
  }
}

export function namesCluster({ peers = {}, join = [] }: SharedOptions): boolean {
  return Object.keys(peers).length > 1 || join.length > 0;
}

/** The link carries JSON, in which Infinity and NaN become null. Releases before 0.10.0 send that null. */
export function finite(options: SharedOptions): SharedOptions {
  const { hotBytes, acceptLineage, ...others } = options;
  return {
    ...others,
    ...(hotBytes !== undefined && {
      hotBytes: Number.isFinite(hotBytes) ? hotBytes : Number.MAX_SAFE_INTEGER,
    }),
    // No lineage equals such a value.
    ...(acceptLineage !== undefined && Number.isFinite(acceptLineage) && { acceptLineage }),
  };
}

/** Two nodes that were given one directory by mistake must not pass for one. */
export function checkSameNode(directory: string, owner: SharedOptions, own: SharedOptions): void {
  for (const [name, code] of [
    ['clusterName', 'WRONG_CLUSTER'],
    ['id', 'WRONG_NODE'],
  ] as const) {
    if (own[name] === undefined || own[name] === owner[name]) continue;
    const message = `data directory ${directory} is open in another process with ${name} ${owner[name]}, but this one has ${own[name]}; give each node its own directory${strayAdvice(own)}`;
    throw new LogLogError(code, message);
  }
}

/** For a member of a cluster that finds other names in its directory. */
export function strayAdvice(own: SharedOptions): string {
  return namesCluster(own)
    ? '; if a script without options has created the directory, stop the script and move the directory aside'
    : '';
}

/** The catalogue of named logs, which the default log keeps. A `logs` batch replaces some records atomically. */
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { logIdOf, machineLogName } from '../../proto/machine-log.js';
import type { LogRetention } from '../../proto/logs.js';
import { asCount, asFields, asList, asText, malformed } from '../disk/json-file.js';
import type { NodeId } from '../raft/types.js';

/** A node that misses more deletions than this reports its leftover replicas as unregistered. */
export const tombstonesMax = 1024;

export const replicaCountDefault = 3;

const liveStates = ['creating', 'ready', 'moving'] as const;
const states = [...liveStates, 'deleted', 'replaced'] as const;

/** What a node needs to join a log with an empty directory. */
export interface LogIdentity {
  readonly clusterId: string;
  readonly lineage: number;
  /** The founding members. */
  readonly members: readonly NodeId[];
  readonly segmentBytesMax: number;
}

export interface LogRecord {
  readonly key: string;
  readonly name: string;
  /** `replaced`: a restored or recovered copy has taken over the name. */
  readonly state: (typeof states)[number];
  /** The offset of the batch that wrote this record. */
  readonly revision: number;
  /** The time of that batch. */
  readonly changedMs: number;
  /**
   * The lineage of the default log in which the log was created or its members were last confirmed. In any other
   * lineage the record comes from a backup, and may be older than the log.
   */
  readonly epoch: number;
  /** Null until the first holder has bootstrapped the log. */
  readonly identity: LogIdentity | null;
  readonly replicaCount: number;
  /** The voters once the state is `ready`, sorted. */
  readonly target: readonly NodeId[];
  /** Every node that may be a member. Includes the target. */
  readonly holders: readonly NodeId[];
  readonly retention: LogRetention;
  readonly owner?: string;
  /** Only in the reserved log: the members that do not vote, sorted. They are holders too. */
  readonly learners?: readonly NodeId[];
  /** The key of the named log whose machines this one has received. */
  readonly source?: string;
}

export type LiveRecord = LogRecord & { readonly state: (typeof liveStates)[number] };

/** Ascending by revision. A change creates a new list. */
export type Catalogue = readonly LogRecord[];

export function isLogKey(text: string): boolean {
  return /^[0-9a-f]{16}$/.test(text);
}

export function isLive(record: LogRecord): record is LiveRecord {
  return record.state !== 'deleted' && record.state !== 'replaced';
}

/** Whether the target is known to be the log's committed membership. */
export function isSettled(record: LogRecord, epoch: number): boolean {
  return record.state === 'ready' && record.epoch === epoch;
}

/** Whether `record` comes from a restored catalogue that lacks the change in a replica's `saved` record. */
export function predates(record: LogRecord, saved: LogRecord, epoch: number): boolean {
  return (
    record.epoch !== epoch && record.revision < saved.revision && record.changedMs < saved.changedMs
  );
}

export function findRecord(catalogue: Catalogue, key: string): LogRecord | undefined {
  return catalogue.find((record) => record.key === key);
}

export function findByName(catalogue: Catalogue, name: string): LiveRecord | undefined {
  return catalogue.filter(isLive).find((record) => record.name === name);
}

export function heldBy(catalogue: Catalogue, node: NodeId): LiveRecord[] {
  return catalogue.filter(isLive).filter(({ holders }) => holders.includes(node));
}

/** Without the reserved log, which no operator places and no limit counts. */
export function namedLogsIn(catalogue: Catalogue): LiveRecord[] {
  return catalogue.filter(isLive).filter(({ name }) => name !== machineLogName);
}

/** The logs that can have entries, sorted by name. */
export function logsInCatalogue(catalogue: Catalogue): LiveRecord[] {
  return catalogue
    .filter(isLive)
    .filter(({ state }) => state !== 'creating')
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** The ID by which requests select the log; undefined until it has been bootstrapped. */
export function idOf({ name, identity }: LogRecord): string | undefined {
  return identity === null ? undefined : logIdOf(name, identity.clusterId);
}

/** One entry of JSON. */
export function catalogueBody(records: readonly LogRecord[]): Buffer {
  return encodeEntries([Buffer.from(JSON.stringify(records))]);
}

/** The catalogue after a batch with this body. Only leaders write such batches. */
export function withRecords(before: Catalogue, body: Buffer): Catalogue {
  const entries = checkEntries(body);
  assert(entries.ok && entries.count === 1, 'a logs batch has one entry');
  const records = catalogueFromJson(JSON.parse(body.toString('utf8', entryLengthBytes)));
  const all = [...before.filter(({ key }) => findRecord(records, key) === undefined), ...records];
  const forgotten = new Set(all.filter((record) => !isLive(record)).slice(0, -tombstonesMax));
  return all.filter((record) => !forgotten.has(record));
}

/** Throws DATA_CORRUPT. */
export function catalogueFromJson(value: unknown): Catalogue {
  return asList(value, 'the catalogue').map(recordFromJson);
}

/** Throws DATA_CORRUPT. */
export function recordFromJson(value: unknown): LogRecord {
  const fields = asFields(value, 'a catalogue record');
  const text = (name: string): string => asText(fields[name], `a log's ${name}`);
  const count = (name: string): number => asCount(fields[name], `a log's ${name}`);
  const state = states.find((each) => each === fields['state']);
  if (state === undefined) throw malformed("a log's state", 'known');
  if (!isLogKey(text('key'))) throw malformed("a log's key", '16 hexadecimal digits');
  const retention = Object.entries(asFields(fields['retention'], "a log's retention"));
  return {
    key: text('key'),
    name: text('name'),
    state,
    revision: count('revision'),
    changedMs: count('changedMs'),
    epoch: count('epoch'),
    identity: fields['identity'] === null ? null : identityFromJson(fields['identity']),
    replicaCount: count('replicaCount'),
    target: nodesFromJson(fields['target']),
    holders: nodesFromJson(fields['holders']),
    retention: Object.fromEntries(retention.map(([name, limit]) => [name, asCount(limit, name)])),
    ...(fields['owner'] !== undefined && { owner: text('owner') }),
    ...(fields['learners'] !== undefined && { learners: nodesFromJson(fields['learners']) }),
    ...(fields['source'] !== undefined && { source: text('source') }),
  };
}

function identityFromJson(value: unknown): LogIdentity {
  const fields = asFields(value, "a log's identity");
  return {
    clusterId: asText(fields['clusterId'], "a log's id"),
    lineage: asCount(fields['lineage'], "a log's lineage"),
    members: nodesFromJson(fields['members']),
    segmentBytesMax: asCount(fields['segmentBytesMax'], "a log's segment size"),
  };
}

function nodesFromJson(value: unknown): NodeId[] {
  return asList(value, "a log's nodes").map((node) => asText(node, 'a node'));
}

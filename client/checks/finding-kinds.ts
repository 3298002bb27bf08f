/** Everything that `loglog status` and the console report about the health of a cluster. */

/** A problem makes `loglog status` exit with status 3, and a notice does not. Scripts rely on which is which. */
export type Severity = 'problem' | 'notice';

export interface FindingKind {
  readonly severity: Severity;
  readonly title: string;
  /** A section of docs/operations. */
  readonly runbook: string;
}

function problem(title: string, runbook: string): FindingKind {
  return { severity: 'problem', title, runbook };
}

function notice(title: string, runbook: string): FindingKind {
  return { severity: 'notice', title, runbook };
}

const diskFull = 'troubleshooting.md#disk-full';
const failedReplica = 'troubleshooting.md#failed-replica-of-a-named-log';
const machineLog = 'membership.md#the-reserved-log';
const nonVoter = 'troubleshooting.md#host-does-not-vote';
const consumers = 'troubleshooting.md#stuck-consumer';
const groups = 'troubleshooting.md#consumer-group-behind';
const keyLimit = 'troubleshooting.md#key-limit';
const archive = 'archive.md#monitoring-and-outages';
const certificates = 'security.md#certificate-renewal';
const heldSpace = 'retention.md#what-holds-space-back';
const spareSpace = 'monitoring.md#disk-space';
const status = 'monitoring.md#status-and-logs';
const oneZone = 'membership.md#logs-that-depend-on-one-zone';

/** In the order in which the console shows them. */
export const findingKinds = {
  applicationStopped: problem('Application stopped', 'troubleshooting.md#stopped-application'),
  noLeader: problem('No leader', 'troubleshooting.md#no-leader'),
  unreachable: problem('Node unreachable', 'troubleshooting.md#unreachable-node'),
  impaired: problem('Node not ready', 'troubleshooting.md#impaired-node'),
  disconnected: problem('Voters are not connected', 'troubleshooting.md#voters-not-connected'),
  growthIncomplete: problem('Growth is incomplete', nonVoter),
  machinesWaiting: problem('State machines wait for their log', machineLog),
  machinesMoving: problem('Membership change is incomplete', machineLog),
  readOnly: problem('Disk full', diskFull),
  noSpareSpace: problem('Streams refuse appends', spareSpace),
  keyLimit: problem('Key limit reached', keyLimit),
  certificateExpired: problem('Certificate expired', certificates),
  replicaFailed: problem('Replica failed', failedReplica),
  unregistered: problem('Replica is unregistered', failedReplica),
  shardUnavailable: problem('Shard unavailable', 'membership.md#sharded-streams'),
  consumerFailing: problem('Consumer keeps failing', consumers),
  consumerHangs: problem('Handler of a consumer hangs', consumers),
  consumerMissed: problem('Consumer has missed entries', consumers),
  groupParked: problem('Consumer group has parked streams', groups),
  groupMissed: problem('Consumer group has missed data', groups),
  archiveFails: problem('Archiving fails', archive),
  archiveStarting: problem('Archive not checked yet', archive),
  retentionDiffers: problem('Retention settings differ', 'retention.md#automatic-retention'),
  noZone: problem('Node has no zone', 'membership.md#assign-zones'),
  oneZone: problem('Quorum depends on one zone', oneZone),
  spaceHeld: problem('Disk space is not being reclaimed', heldSpace),
  checkFailed: problem('A check has failed', status),

  archiveBehind: notice('Archive is behind', archive),
  lowDiskSpace: notice('Low disk space', diskFull),
  lowMemoryLimit: notice('Memory limit is too low', 'troubleshooting.md#low-memory-limit'),
  noVolume: notice('Data is not on a volume', 'troubleshooting.md#missing-volume'),
  lowSpareSpace: notice('Low spare disk space', spareSpace),
  keyLimitNear: notice('Key limit is near', keyLimit),
  certificateExpiring: notice('Certificate expires soon', certificates),
  notAdmitted: notice('Node not admitted', 'troubleshooting.md#disk-failure-or-replacement'),
  rejoining: notice('Replicas are rejoining', 'monitoring.md#node-states'),
  notElectable: notice('Node cannot be elected', 'troubleshooting.md#blocked-election'),
  nonVoter: notice('Host does not vote', nonVoter),
  addressUnreached: notice('Client address unreachable', 'troubleshooting.md#impaired-node'),
  slowDisk: notice('Slow disk', 'troubleshooting.md#no-leader'),
  slowLinks: notice('Slow peer links', 'troubleshooting.md#slow-leader'),
  repaired: notice('Corrupt data was repaired', 'troubleshooting.md#data-corruption'),
  replicationBehind: notice('Replication is behind', 'troubleshooting.md#replication-lag'),
  consumerRetrying: notice('Consumer is retrying', consumers),
  consumerSlow: notice('Handler of a consumer has not returned', consumers),
  deadLetters: notice('Consumer group has dead letters', groups),
  groupMissedEarlier: notice('Consumer group has missed data in the past', groups),
  salvage: notice('Shards have lost all replicas', failedReplica),
  spaceKept: notice('Superseded entries are kept', heldSpace),
  unreplicated: notice('Log has one replica', oneZone),
  hiddenLogs: notice('Logs are hidden', status),
  unchecked: notice('Not checked', status),
} satisfies Record<string, FindingKind>;

export interface Finding {
  readonly kind: keyof typeof findingKinds;
  /** What was found, and usually the remedy. It may contain stored text. */
  readonly text: string;
  /** The logs from whose content it derives, with undefined for the default log. Only their readers may see it. */
  readonly sourceLogs?: readonly (string | undefined)[] | undefined;
}

export function severityOf({ kind }: Finding): Severity {
  return findingKinds[kind].severity;
}

export function findingsOfKind(kind: Finding['kind'], texts: readonly string[]): Finding[] {
  return texts.map((text) => ({ kind, text }));
}

export function textsOf(findings: readonly Finding[]): string[] {
  return findings.map(({ text }) => text);
}

/** What needs the attention of an operator. Thresholds match deploy/alerts.yml where it has an equivalent rule. */
import { holdProblem, isSpareExhausted, isSpareLow } from '../../proto/space-checks.js';
import type { LogRow, NodeRow, Overview, Problem } from './console-messages.js';

const lagBytesMax = 64 * 2 ** 20;
const archiveLagMsMax = 900_000;
const certificateMsMin = 14 * 86_400_000;

/** Disk space is low if it is below both. */
const freeFractionMin = 0.1;
const freeBytesMin = 20 * 2 ** 30;

/** In the title of one problem. */
const namesMax = 5;

interface Rule<Row> extends Problem {
  /** Returns a string to add a reason to the remedy. */
  applies(row: Row, nowMs: number): boolean | string | undefined;
}

const diskAdvice = {
  remedy: "Add disk space, or remove old entries with 'loglog trim'.",
  runbook: 'docs/operations/troubleshooting.md#disk-full',
};
const spareAdvice = {
  remedy: 'Delete or trim streams, or add disk space. Reads and deletions keep working.',
  runbook: 'docs/operations/monitoring.md#disk-space',
};
const certificateAdvice = {
  remedy: 'Replace the certificate files; no restart is needed.',
  runbook: 'docs/operations/security.md#certificate-renewal',
};
const archiveAdvice = {
  remedy: 'Restore access to the object store; the backlog is then uploaded.',
  runbook: 'docs/operations/archive.md#monitoring-and-outages',
};

const nodeRules: readonly Rule<NodeRow>[] = [
  {
    severity: 'warning',
    title: 'Node unreachable',
    remedy: 'Start the node, or check its network. Another failure may stop appends.',
    runbook: 'docs/operations/troubleshooting.md#unreachable-node',
    applies: ({ role }) => role === 'unreachable',
  },
  {
    severity: 'critical',
    title: 'Disk full',
    ...diskAdvice,
    applies: ({ stalled }) => stalled !== undefined,
  },
  {
    severity: 'warning',
    title: 'Low disk space',
    ...diskAdvice,
    applies: ({ stalled, diskFreeBytes = Infinity, diskTotalBytes = 0 }) =>
      stalled === undefined &&
      diskFreeBytes < Math.min(freeBytesMin, freeFractionMin * diskTotalBytes),
  },
  {
    severity: 'critical',
    title: 'Certificate expired',
    ...certificateAdvice,
    applies: ({ certificateExpiryMs = Infinity }, nowMs) => certificateExpiryMs <= nowMs,
  },
  {
    severity: 'warning',
    title: 'Certificate expires soon',
    ...certificateAdvice,
    applies: ({ certificateExpiryMs = Infinity }, nowMs) =>
      certificateExpiryMs > nowMs && certificateExpiryMs < nowMs + certificateMsMin,
  },
  {
    severity: 'warning',
    title: 'Node not admitted',
    remedy: 'A quorum of the other nodes must be running to readmit it.',
    runbook: 'docs/operations/troubleshooting.md#disk-failure-or-replacement',
    applies: ({ admitted }) => admitted === false,
  },
  {
    severity: 'warning',
    title: 'Node has no zone',
    remedy:
      'Restart it with --zone. Until then, it may share a zone with other replicas unnoticed.',
    runbook: 'docs/operations/zones.md#assign-zones',
    applies: ({ lacksZone }) => lacksZone,
  },
  {
    severity: 'warning',
    title: 'Corrupt data was repaired',
    remedy: 'Replace the disk if this recurs.',
    runbook: 'docs/operations/troubleshooting.md#data-corruption',
    applies: ({ repairedBytes = 0 }) => repairedBytes > 0,
  },
];

const logRules: readonly Rule<LogRow>[] = [
  {
    severity: 'critical',
    title: 'No leader',
    remedy: 'Appends fail until a majority of the replicas is running and connected.',
    runbook: 'docs/operations/troubleshooting.md#no-leader',
    applies: ({ state }) => state === 'no leader',
  },
  {
    severity: 'warning',
    title: 'Replica failed',
    remedy: 'Correct the cause, and restart the node.',
    runbook: 'docs/operations/troubleshooting.md#failed-replica-of-a-named-log',
    applies({ replicas }) {
      const failed = replicas.find(({ lagBytes, problem }) => lagBytes === undefined && problem);
      return failed && `${failed.node}: ${failed.problem}`;
    },
  },
  {
    severity: 'warning',
    title: 'Replication is behind',
    remedy: 'Check the disk and network latency of the node that lags.',
    runbook: 'docs/operations/troubleshooting.md#replication-lag',
    applies: ({ state, replicas }) =>
      (state === 'ready' || state === 'degraded') &&
      replicas.some(({ lagBytes = 0 }) => lagBytes > lagBytesMax),
  },
  {
    severity: 'warning',
    title: 'Archiving fails',
    ...archiveAdvice,
    remedy: 'Correct the cause; the backlog is then uploaded.',
    applies: ({ archive }) => archive?.problem,
  },
  {
    severity: 'warning',
    title: 'Retention settings differ',
    remedy: 'Set the same limits on every voter, and the same archive age on every shard.',
    runbook: 'docs/operations/retention.md#automatic-retention',
    applies: ({ retentionProblem }) => retentionProblem,
  },
  {
    severity: 'critical',
    title: 'Streams refuse appends',
    ...spareAdvice,
    applies: ({ space, liveBytesOnDisk = 0 }) =>
      isSpareExhausted(space?.spareBytes, liveBytesOnDisk),
  },
  {
    severity: 'warning',
    title: 'Low spare disk space',
    ...spareAdvice,
    applies: ({ space, liveBytesOnDisk = 0 }) =>
      isSpareLow(space?.spareBytes, liveBytesOnDisk) &&
      !isSpareExhausted(space?.spareBytes, liveBytesOnDisk),
  },
  {
    severity: 'warning',
    title: 'Disk space is not being reclaimed',
    remedy: 'Superseded entries stay on disk.',
    runbook: 'docs/operations/retention.md#what-holds-space-back',
    applies: ({ space }) => holdProblem(space),
  },
  {
    severity: 'warning',
    title: 'Quorum depends on one zone',
    remedy: 'Spread the voters over at least three zones.',
    runbook: 'docs/operations/zones.md#logs-that-depend-on-one-zone',
    applies: ({ zoneProblem }) => zoneProblem,
  },
  {
    severity: 'critical',
    title: 'Archive is behind',
    ...archiveAdvice,
    applies: ({ archive }) => (archive?.lagMs ?? 0) > archiveLagMsMax,
  },
];

/** One problem for each rule that applies, the critical ones first. */
export function problemsOf({ nodes, logs, timeMs }: Omit<Overview, 'problems'>): Problem[] {
  return [
    ...logRules.flatMap((rule) => check(rule, logs, ({ name }) => name || 'default log', timeMs)),
    ...nodeRules.flatMap((rule) => check(rule, nodes, ({ id }) => id, timeMs)),
  ].toSorted((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical'));
}

function check<Row>(
  rule: Rule<Row>,
  rows: readonly Row[],
  nameOf: (row: Row) => string,
  nowMs: number,
): Problem[] {
  const affected = rows.filter((row) => rule.applies(row, nowMs));
  const [first] = affected;
  if (first === undefined) return [];
  const reason = rule.applies(first, nowMs);
  const more = affected.length > namesMax ? ` and ${affected.length - namesMax} more` : '';
  const title = `${rule.title}: ${affected.slice(0, namesMax).map(nameOf).join(', ')}${more}`;
  const remedy = typeof reason === 'string' ? `${rule.remedy} (${reason})` : rule.remedy;
  return [{ severity: rule.severity, title, remedy, runbook: rule.runbook }];
}

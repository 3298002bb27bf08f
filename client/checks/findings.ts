/** The one judgement of a cluster's health, which `loglog status` and the console both show. */
import type { ClusterStatus } from '../calls.js';
import type { LogsCheck } from './catalogue-checks.js';
import {
  availabilityProblems,
  dataProblems,
  lagNotices,
  notes,
  zoneProblems,
} from './catalogue-checks.js';
import { consumerFindings } from './consumer-findings.js';
import { growthFindings, linkFindings } from './fault-tolerance.js';
import type { Finding } from './finding-kinds.js';
import { findingsOfKind, severityOf } from './finding-kinds.js';
import { jobFindings } from './job-checks.js';
import { archiveIn } from './log-checks.js';
import { memberFindings, memberStateFindings } from './machine-log-checks.js';
import { nodeFindings, stateFindings } from './node-checks.js';
import { salvageAdvice } from './salvage-advice.js';
import { spaceFindings } from './space-findings.js';

const archiveStarting = 'a new leader is still checking the archive; retry in a few seconds';
const noLeader =
  'the cluster has no leader; writes fail until a majority of the voters is running and connected';

export function findingsOf(status: ClusterStatus, check: LogsCheck, nowMs: number): Finding[] {
  const findings = [
    ...status.nodes.flatMap((node) => nodeFindings(node, nowMs)),
    ...stateFindings(status),
    ...memberFindings(status, check, nowMs),
    ...memberStateFindings(status, check),
    ...linkFindings(status),
    ...growthFindings(status, check),
    ...availabilityProblems(status, check),
    ...(check.shards ?? []),
    ...dataProblems(status, check),
    ...zoneProblems(status, check),
    ...spaceFindings(status, check),
    ...(check.consumers?.rows.flatMap(consumerFindings) ?? []),
    ...(check.groups ?? []),
    ...jobFindings(check.jobs),
    ...notes(check),
    ...lagNotices(status, check),
    ...findingsOfKind('salvage', salvageAdvice(check)),
  ];
  const archives = [archiveIn(status), ...check.logs.map(({ archive }) => archive)];
  const isStarting = archives.some((each) => each !== undefined && each.lagBytes === undefined);
  if (isStarting && !findings.some((finding) => severityOf(finding) === 'problem'))
    findings.unshift({ kind: 'archiveStarting', text: archiveStarting });
  if (status.leader === null) findings.push({ kind: 'noLeader', text: noLeader });
  return findings;
}

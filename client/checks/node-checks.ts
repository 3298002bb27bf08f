/** The findings about single nodes. Thresholds match deploy/alerts.yml. */
import type { ClusterStatus } from '../calls.js';
import { formatElapsed, formatSize, memoryShortageOf } from '../../common/wording.js';
import type { Condition } from '../../proto/node-state.js';
import { nodeState } from '../../proto/node-state.js';
import type { Finding } from './finding-kinds.js';

const certificateMsMin = 14 * 86_400_000;

/** Disk space is low if it is below both. */
const freeFractionMin = 0.1;
const freeBytesMin = 20 * 2 ** 30;

const certificateRemedy = 'replace its certificate files, which needs no restart';
const caRemedy = 'rotate the CA, which needs no restart';

/** Why nodes do not count toward a quorum. */
export function stateFindings({ nodes, leader }: ClusterStatus): Finding[] {
  return nodes.flatMap((node) => {
    const conditions = node.reachable ? nodeState(node).uncounted : [];
    // Isolation follows from a missing leader or admission, which has a finding of its own.
    const isExplained = leader === null || conditions.some(({ type }) => type === 'unadmitted');
    return conditions
      .filter(({ type, name }) => !isExplained || (type !== 'leaderless' && name !== 'isolated'))
      .map((condition) => findingOf(node.id, condition));
  });
}

function findingOf(id: string, { type, name, reason }: Condition): Finding {
  switch (type) {
    case 'full':
      return { kind: 'readOnly', text: `${id} is read-only: ${reason}` };
    case 'slowDisk':
      return { kind: 'slowDisk', text: `${id} may be too slow for an election: ${reason}` };
    case 'unadmitted':
      return {
        kind: 'notAdmitted',
        text: `${id} does not vote until a quorum of the other nodes has admitted it`,
      };
    case 'rejoining':
      return { kind: 'rejoining', text: `${id} is not ready yet: ${reason}` };
    case 'leaderless':
      return { kind: 'impaired', text: `${id} is not ready (isolated): no contact with a leader` };
    case 'faulty':
    case 'impaired':
      return { kind: 'impaired', text: `${id} is not ready (${name}): ${reason}` };
  }
}

export function nodeFindings(node: ClusterStatus['nodes'][number], nowMs: number): Finding[] {
  if (!node.reachable) return [{ kind: 'unreachable', text: `${node.id}: ${node.error.message}` }];
  const { id, stalled, admitted, repairs, resources } = node;
  const {
    diskFreeBytes = Infinity,
    diskTotalBytes = 0,
    certificateExpiryMs = Infinity,
    expiresWithCa = false,
  } = resources ?? {};
  const findings: Finding[] = [];
  const add = (kind: Finding['kind'], text: string): void => void findings.push({ kind, text });
  if (
    stalled === undefined &&
    diskFreeBytes < Math.min(freeBytesMin, freeFractionMin * diskTotalBytes)
  )
    add(
      'lowDiskSpace',
      `${id} has ${formatSize(diskFreeBytes)} of free disk space; delete data or add disk space`,
    );
  const shortage = memoryShortageOf(id, resources?.memoryLimitBytes);
  if (shortage !== undefined) add('lowMemoryLimit', shortage);
  if (resources?.lacksVolume === true)
    add(
      'noVolume',
      `${id} loses its data when its container is replaced; move the data directory to a volume`,
    );
  const validMs = certificateExpiryMs - nowMs;
  const subject = `the ${expiresWithCa ? 'CA ' : ''}certificate of ${id}`;
  const remedy = expiresWithCa ? caRemedy : certificateRemedy;
  if (validMs <= 0) add('certificateExpired', `${subject} has expired; ${remedy}`);
  else if (validMs < certificateMsMin)
    add('certificateExpiring', `${subject} expires in ${formatElapsed(validMs)}; ${remedy}`);
  if (node.addressProblem !== undefined && node.fault?.kind !== 'unreachable')
    add('addressUnreached', `${id} avoids leadership: ${node.addressProblem}`);
  if (node.electionProblem !== undefined && node.votes && admitted)
    add('notElectable', `${id} cannot be elected: ${node.electionProblem}`);
  if (node.slowLinks === true)
    add(
      'slowLinks',
      `${id} gave up leadership because its peer links were slow; check its network`,
    );
  if (repairs.bytes > 0)
    add(
      'repaired',
      `${id} has repaired ${formatSize(repairs.bytes)} of corrupt data; replace its disk if this recurs`,
    );
  return findings;
}

/** The health of the cluster. */
import type { VNode } from 'preact';
import { formatSize } from '../../common/wording.js';
import type { FindingGroup, NodeRow, Overview } from '../backend/console-messages.js';
import { visibleName } from './data-formats.js';
import { absent, duration } from './display-units.js';
import { archiveText } from './logs-page.js';
import type { RateHistory } from './rate-history.js';
import { commandLine, withTarget } from './target-commands.js';
import type { ChartKind } from './time-chart.js';
import { TimeChart } from './time-chart.js';
import type { Tone } from './widgets.js';
import { Badge, Fact, Table } from './widgets.js';

const throughput: ChartKind = {
  title: 'Throughput',
  series: [{ label: 'Committed', field: 'bytesPerSecond' }],
  unit: (bytes) => `${formatSize(bytes)}/s`,
  steps: Array.from({ length: 40 }, (_, power) => 2 ** power),
  rangeMin: 1024,
};

const latency: ChartKind = {
  title: 'Mean latency',
  series: [
    { label: 'Commit', field: 'commitMs' },
    { label: 'Disk sync', field: 'syncMs' },
  ],
  unit: duration,
  rangeMin: 1,
};

const roleTones: Readonly<Record<NodeRow['role'], Tone>> = {
  leader: 'accent',
  follower: 'neutral',
  learner: 'neutral',
  candidate: 'warning',
  joining: 'warning',
  unreachable: 'critical',
};

export function ClusterPage({ history: { overview, samples } }: { history: RateHistory }): VNode {
  const { nodes, logs, term, findings } = overview;
  const isUnknown = logs.every(({ bytes }) => bytes === undefined);
  return (
    <>
      <h1>Cluster</h1>
      <p>Fault tolerance: {overview.faultTolerance}.</p>
      {findings.map((group) => (
        <Findings key={group.title} group={group} />
      ))}
      <dl class="card facts large">
        <Fact name="Reachable nodes">
          {nodes.filter(({ role }) => role !== 'unreachable').length} of {nodes.length}
        </Fact>
        <Fact name="Leader">
          {nodes.find(({ role }) => role === 'leader')?.id ?? 'None'}{' '}
          {term > 0 && <small>term {term}</small>}
        </Fact>
        <Fact name="Logs">{isUnknown ? 'Unknown' : logs.length}</Fact>
        <Fact name="Data">
          {isUnknown ? 'Unknown' : formatSize(logs.reduce((sum, { bytes = 0 }) => sum + bytes, 0))}{' '}
          {logs.some(({ asOfMs }) => asOfMs !== undefined) && <small>last known</small>}
        </Fact>
        <Fact name="Archive lag">{archiveText(logs)}</Fact>
      </dl>
      <div class="columns">
        <TimeChart kind={throughput} samples={samples} />
        <TimeChart kind={latency} samples={samples} />
      </div>
      <section class="card">
        <Table label="Nodes">
          <thead>
            <tr>
              <th>Node</th>
              <th>Role</th>
              <th>Address</th>
              {hasZones(overview) && <th>Zone</th>}
              <th class="number">Replicas</th>
              <th class="number">Leads</th>
              <th class="number">Replication lag</th>
              <th>Disk space</th>
              <th>Certificate</th>
              <th>Version</th>
            </tr>
          </thead>
          <tbody>
            {nodes.map((node) => (
              <NodeLine key={node.id} node={node} overview={overview} />
            ))}
          </tbody>
        </Table>
      </section>
    </>
  );
}

function hasZones({ nodes }: Overview): boolean {
  return nodes.some(({ zone }) => zone !== undefined);
}

/** scripts/build-runbooks.mjs renders the pages. */
function runbookUrl({ runbook }: FindingGroup): string {
  return `runbooks/${runbook.replace('.md#', '.html#')}`;
}

function Findings({ group }: { group: FindingGroup }): VNode {
  const { severity, title, texts, count } = group;
  return (
    <div class={`notice ${severity === 'problem' ? 'critical' : 'warning'}`} role="alert">
      <strong>{title}</strong>
      <div class="outcome">
        {texts.map((text, index) => (
          <p key={index}>{visibleName(withTarget(text))}</p>
        ))}
        {count > texts.length && (
          <p>
            and {count - texts.length} more, which <code>{commandLine('status')}</code> lists
          </p>
        )}
      </div>
      <a class="button" href={runbookUrl(group)} target="_blank">
        Open runbook
      </a>
    </div>
  );
}

function NodeLine({ node, overview }: { node: NodeRow; overview: Overview }): VNode {
  const { id, role, diskFreeBytes: free, diskTotalBytes: total } = node;
  const replicas = overview.logs.flatMap((log) => log.replicas.filter((each) => each.node === id));
  const lags = replicas.flatMap(({ lagBytes }) => lagBytes ?? []);
  return (
    <tr>
      <th scope="row" class="name short">
        {id}
      </th>
      <td>
        <Badge tone={roleTones[role]}>{role}</Badge>
      </td>
      <td class="mono">{node.address ?? absent}</td>
      {hasZones(overview) && <td>{node.zone ?? absent}</td>}
      <td class="number">{replicas.length}</td>
      <td class="number">{overview.logs.filter(({ leader }) => leader === id).length}</td>
      <td class="number">{lags.length === 0 ? absent : formatSize(Math.max(...lags))}</td>
      <td>
        {free === undefined || !total ? (
          absent
        ) : (
          <>
            <span class="meter">
              <i style={{ width: `${100 * (1 - free / total)}%` }} />
            </span>
            {formatSize(free)} free
          </>
        )}
      </td>
      <td>{certificateText(node, overview.timeMs)}</td>
      <td class="muted">{node.version ?? absent}</td>
    </tr>
  );
}

function certificateText(
  { certificateExpiryMs: expiryMs, commits }: NodeRow,
  nowMs: number,
): string {
  if (expiryMs === undefined) return commits === undefined ? absent : 'No TLS';
  // RFC 5280 reserves the end of this year for certificates without an expiry.
  if (new Date(expiryMs).getUTCFullYear() === 9999) return 'Does not expire';
  return expiryMs <= nowMs ? 'Expired' : `Expires in ${duration(expiryMs - nowMs)}`;
}

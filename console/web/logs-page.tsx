/** The list of logs. */
import type { VNode } from 'preact';
import type { ConsumerRow } from '../../client/checks/consumer-rows.js';
import { formatSize, shardText } from '../../common/wording.js';
import type { LogRow, Overview } from '../backend/console-messages.js';
import { reservedLog } from '../backend/console-messages.js';
import { ConsumerTable, feedTitle } from './cursor-table.js';
import { streamName, visibleName } from './data-formats.js';
import { absent, duration, timeToSeconds } from './display-units.js';
import { linkTo } from './page-address.js';
import { retentionSummary } from './reclaiming.js';
import { useQuery } from './server-link.js';
import { commandLine, withTarget } from './target-commands.js';
import type { Tone } from './widgets.js';
import { Badge, Table } from './widgets.js';

export function logTitle(name: string): string {
  if (name === reservedLog) return 'Streams, keys and jobs';
  return name === '' ? 'Default log' : name;
}

/** The worst state of these logs. */
export function archiveText(logs: readonly LogRow[]): string {
  const archives = logs.flatMap(({ archive }) => archive ?? []);
  if (archives.length === 0) return 'No archive';
  if (archives.some(({ problem }) => problem !== undefined)) return 'Failing';
  const lagMs = Math.max(...archives.map((archive) => archive.lagMs ?? NaN));
  if (Number.isNaN(lagMs)) return 'Unknown';
  return lagMs === 0 ? 'Up to date' : duration(lagMs);
}

const stateTones: Readonly<Record<LogRow['state'], Tone>> = {
  ready: 'good',
  creating: 'accent',
  moving: 'accent',
  degraded: 'warning',
  'no leader': 'critical',
};

export function LogState({ log: { state } }: { log: LogRow }): VNode {
  return <Badge tone={stateTones[state]}>{state}</Badge>;
}

/** While no replica is running, the size is the last known one. */
export function LogSize({ log: { bytes, asOfMs } }: { log: LogRow }): VNode {
  return (
    <>
      <span>{bytes === undefined ? 'unknown' : formatSize(bytes)}</span>
      {asOfMs !== undefined && <small class="outdated"> as of {timeToSeconds(asOfMs)} UTC</small>}
    </>
  );
}

export function Placement({ log: { replicas, leader } }: { log: LogRow }): VNode {
  return (
    <span class="badges">
      {replicas.map(({ node, lagBytes }) => {
        if (lagBytes === undefined)
          return (
            <Badge key={node} tone="critical">
              {node} · down
            </Badge>
          );
        if (node === leader)
          return (
            <Badge key={node} tone="accent">
              {node} · leader
            </Badge>
          );
        return (
          <Badge key={node} tone="neutral">
            {node}
          </Badge>
        );
      })}
    </span>
  );
}

/** Only logs with streams or state machines report their space. */
function SpaceTable({ logs }: { logs: readonly LogRow[] }): VNode {
  return (
    <section class="card">
      <Table label="Disk space">
        <thead>
          <tr>
            <th>Disk space</th>
            <th class="number">Live</th>
            <th class="number">Reclaimable</th>
            <th class="number">Spare</th>
            <th>Held by</th>
          </tr>
        </thead>
        <tbody>
          {logs.map(
            ({ name, space }) =>
              space && (
                <tr key={name}>
                  <th scope="row" class="name">
                    {logTitle(name)}
                  </th>
                  <td class="number">{formatSize(space.liveBytes)}</td>
                  <td class="number">{formatSize(space.reclaimableBytes)}</td>
                  <td class="number">
                    {space.spareBytes === undefined ? absent : formatSize(space.spareBytes)}
                  </td>
                  <td class="prose">{space.heldBy ? withTarget(space.heldBy) : absent}</td>
                </tr>
              ),
          )}
        </tbody>
      </Table>
    </section>
  );
}

function sourceOf({ log, feed }: ConsumerRow): VNode | string {
  if (feed === undefined) return logTitle(log ?? '');
  return <a href={linkTo('feed', { prefix: feed })}>Feed {feedTitle(feed)}</a>;
}

function Consumers(): VNode {
  const {
    rows = [],
    unchecked = [],
    feedsFailure,
    count = 0,
  } = useQuery('consumers', {}).value ?? {};
  return (
    <>
      {rows.length > 0 && (
        <section class="card">
          <ConsumerTable rows={rows} sourceOf={sourceOf} />
        </section>
      )}
      {rows.length > 0 && (
        <p class="muted">
          To inspect a consumer, run <code>{commandLine('cursors show', ['NAME'])}</code>. The
          commands <code>skip</code>, <code>set</code> and <code>remove</code> repair it. Add{' '}
          <code>--log</code> for a named log, or <code>--feed</code> for a feed.
        </p>
      )}
      {count > rows.length && (
        <p class="muted">
          <code>{commandLine('cursors')}</code> lists all {count} consumers.
        </p>
      )}
      {feedsFailure !== undefined && (
        <p class="muted">The consumers of feeds are unknown: {visibleName(feedsFailure)}</p>
      )}
      {unchecked.length > 0 && (
        <p class="muted">
          The consumers of these logs are unknown:{' '}
          {unchecked.map((log) => logTitle(log ?? '')).join(', ')}.
        </p>
      )}
    </>
  );
}

export function LogsPage({ overview: { logs, nodes } }: { overview: Overview }): VNode {
  const isDown = nodes.every(({ role }) => role === 'unreachable');
  return (
    <>
      <h1>Logs</h1>
      {isDown && (
        <div class="notice critical" role="alert">
          <strong>No node is reachable</strong>
          <span>
            {logs.some(({ asOfMs }) => asOfMs !== undefined)
              ? 'These are the logs and sizes that were last known.'
              : 'The named logs and the sizes are unknown.'}
          </span>
        </div>
      )}
      <section class="card">
        <Table label="Logs">
          <thead>
            <tr>
              <th>Log</th>
              <th>State</th>
              <th>Placement</th>
              <th class="number">Size</th>
              <th class="number">Commit offset</th>
              <th>Retention</th>
              <th>Archive lag</th>
            </tr>
          </thead>
          <tbody>
            {logs.map((log) => (
              <tr key={log.name}>
                <th scope="row" class="name">
                  <a class="row-link" href={linkTo('log', { name: log.name })}>
                    {logTitle(log.name)}
                  </a>
                  {log.name === reservedLog && <span class="muted"> {log.name}</span>}
                  {log.prefix !== undefined && (
                    <span class="muted"> shard of {shardText(streamName(log.prefix))}</span>
                  )}
                </th>
                <td>
                  <LogState log={log} />
                </td>
                <td>
                  <Placement log={log} />
                </td>
                <td class="number">
                  <LogSize log={log} />
                </td>
                <td class="number mono">{log.commitOffset ?? absent}</td>
                <td>{retentionSummary(log)}</td>
                <td>{archiveText([log])}</td>
              </tr>
            ))}
          </tbody>
        </Table>
      </section>
      <Consumers />
      {logs.some(({ space }) => space !== undefined) && <SpaceTable logs={logs} />}
      {!isDown && logs.every(({ name }) => name === '' || name === reservedLog) && (
        <p class="muted">
          Create a named log with <code>{commandLine('logs create NAME')}</code>.
        </p>
      )}
    </>
  );
}

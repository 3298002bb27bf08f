/** Consumer groups and schedules: their backlogs, and the failures of one. */
import type { VNode } from 'preact';
import type { GroupLag } from '../../common/group-lag.js';
import type { GroupState } from '../../common/wording.js';
import { formatSize, groupStateOf, groupSubject } from '../../common/wording.js';
import type { FailureRow, GroupDetails, GroupRow } from '../backend/console-messages.js';
import { asHex, asText, fromBase64, streamName, visible } from './data-formats.js';
import { absent, duration, timeToSeconds } from './display-units.js';
import { linkTo } from './page-address.js';
import { useQuery } from './server-link.js';
import { commandLine } from './target-commands.js';
import type { Tone } from './widgets.js';
import { Badge, Empty, Fact, Pending, Table } from './widgets.js';

const stateTones: Readonly<Record<GroupState, Tone>> = {
  unavailable: 'critical',
  failed: 'critical',
  retrying: 'warning',
  scanning: 'accent',
  active: 'good',
  waiting: 'accent',
  idle: 'neutral',
};

const figures: Readonly<Record<string, (lag: GroupLag) => string | number>> = {
  Backlog: ({ pendingBytes }) => formatSize(pendingBytes),
  'Oldest wait': (lag) => (lag.pending + lag.leased === 0 ? absent : duration(lag.oldestWaitMs)),
  Pending: ({ pending }) => pending,
  Leased: ({ leased }) => leased,
  Retrying: ({ retrying }) => retrying,
  Parked: ({ parked }) => parked,
  'Dead letters': ({ deadLetters }) => deadLetters,
  Missed: ({ missedBytes }) => formatSize(missedBytes),
};

function State({ group: { lag } }: { group: GroupRow }): VNode {
  const state = groupStateOf(lag);
  return <Badge tone={stateTones[state]}>{state}</Badge>;
}

export function GroupsPage(): VNode {
  const loading = useQuery('groups', {});
  const { groups, hiddenCount = 0 } = loading.value ?? {};
  return (
    <>
      <h1>Groups</h1>
      <section class="card">
        {groups === undefined ? (
          <Pending of={loading} />
        ) : groups.length > 0 ? (
          <GroupTable groups={groups} />
        ) : (
          <Empty title="No groups">
            They appear here when an application calls <code>streams.consume</code> or{' '}
            <code>streams.schedule</code>.
          </Empty>
        )}
      </section>
      {hiddenCount > 0 && (
        <p class="muted">
          Not shown: {hiddenCount} with streams in shards that this client may not read.
        </p>
      )}
    </>
  );
}

function GroupTable({ groups }: { groups: readonly GroupRow[] }): VNode {
  return (
    <Table label="Groups">
      <thead>
        <tr>
          <th>Group</th>
          <th>State</th>
          <th>Streams</th>
          {Object.keys(figures).map((title) => (
            <th key={title} class="number">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {groups.map((group) => (
          <tr key={group.name}>
            <th scope="row" class="name">
              <a class="row-link" href={linkTo('group', { name: group.name })}>
                {group.name}
              </a>
            </th>
            <td>
              <State group={group} />
            </td>
            <td class="name short">{groupSubject(streamName(group.prefix), group.isSchedule)}</td>
            {Object.entries(figures).map(([title, valueOf]) => (
              <td key={title} class="number">
                {group.lag ? valueOf(group.lag) : absent}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

export function GroupInspector({ name }: { name: string }): VNode {
  const loading = useQuery('group', { name });
  const group = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('groups')}>Groups</a> / {visible(name)} {group && <State group={group} />}
      </h1>
      {group === undefined ? <Pending of={loading} /> : <Details group={group} />}
    </>
  );
}

function Details({ group }: { group: GroupDetails }): VNode {
  const { name, lag, failures } = group;
  const prefix = streamName(group.prefix);
  if (lag === undefined)
    return <Empty title="Unavailable, retrying…">{visible(group.problem ?? '')}</Empty>;
  return (
    <>
      <dl class="card facts">
        <Fact name="Streams">
          <a href={linkTo('streams', { prefix })}>{groupSubject(prefix, group.isSchedule)}</a>
        </Fact>
        <Fact name="On failure">{group.onFailure}</Fact>
        <Fact name="Trim">{group.trim ? 'yes' : 'no'}</Fact>
        {Object.entries(figures).map(([title, valueOf]) => (
          <Fact key={title} name={title}>
            {valueOf(lag)}
          </Fact>
        ))}
      </dl>
      <section class="card">
        {failures.length > 0 ? (
          <FailureTable failures={failures} />
        ) : (
          <Empty title="No failures">No append has reached the attempt limit.</Empty>
        )}
      </section>
      {failures.length > 0 && (
        <p class="muted">
          {group.hasMore && `These are the first ${failures.length} failures. `}
          After fixing the cause, run <code>{commandLine('groups retry', [name])}</code>.
        </p>
      )}
    </>
  );
}

function FailureTable({ failures }: { failures: readonly FailureRow[] }): VNode {
  return (
    <Table class="failures" label="Failures">
      <thead>
        <tr>
          <th>Stream and offset</th>
          <th>State</th>
          <th>Failed (UTC)</th>
          <th class="number">Attempts</th>
          <th>Error and data</th>
        </tr>
      </thead>
      <tbody>
        {failures.map(({ path, offset, letter, failedMs, attempts, error }) => (
          <tr key={`${path} ${offset}`}>
            <th scope="row" class="name">
              {/* The stream of a dead letter may have been trimmed. */}
              <a href={linkTo('stream', { path, from: letter ? undefined : offset })}>
                {streamName(path)}
              </a>
              <div class="mono muted">{offset}</div>
            </th>
            <td>
              {letter ? (
                <Badge tone="warning">dead letter</Badge>
              ) : (
                <Badge tone="critical">parked</Badge>
              )}
            </td>
            <td>{timeToSeconds(failedMs)}</td>
            <td class="number">{attempts}</td>
            <td class="name cause">
              <div>{visible(error)}</div>
              {letter && <div class="mono muted">{letterText(letter)}</div>}
            </td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

function letterText({ preview, kind, bytes }: NonNullable<FailureRow['letter']>): string {
  const data = fromBase64(preview);
  const text = (kind === 'binary' ? asHex : asText)(data);
  return bytes > data.length ? `${text}… (${formatSize(bytes)})` : text;
}

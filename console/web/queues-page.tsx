/** Job queues: their counts by state, and the jobs of one state. */
import type { VNode } from 'preact';
import type { QueueSummary } from '../../proto/job-summary.js';
import type { JobLine } from '../backend/console-messages.js';
import { visible, visibleName } from './data-formats.js';
import { absent, duration, timeToSeconds } from './display-units.js';
import { PagedList, PrefixInput } from './list-controls.js';
import type { Address } from './page-address.js';
import { linkTo } from './page-address.js';
import { Repair } from './record-widgets.js';
import { useQuery } from './server-link.js';
import { queueName } from '../../common/wording.js';
import { commandLine } from './target-commands.js';
import type { Tone } from './widgets.js';
import { Badge, Empty, Table } from './widgets.js';

interface StateView {
  readonly title: string;
  readonly tone: Tone;
  /** The time that matters for a job in this state. */
  readonly time: readonly [
    title: string,
    field: 'timestamp' | 'dueOn' | 'processedOn' | 'finishedOn',
  ];
}

const added = ['Added', 'timestamp'] as const;

const states: ReadonlyMap<string, StateView> = new Map<string, StateView>([
  ['waiting', { title: 'Waiting', tone: 'accent', time: added }],
  ['prioritized', { title: 'Prioritized', tone: 'accent', time: added }],
  ['delayed', { title: 'Delayed', tone: 'neutral', time: ['Due', 'dueOn'] }],
  ['active', { title: 'Active', tone: 'good', time: ['Started', 'processedOn'] }],
  ['waiting-children', { title: 'Waiting for children', tone: 'neutral', time: added }],
  ['completed', { title: 'Completed', tone: 'good', time: ['Finished', 'finishedOn'] }],
  ['failed', { title: 'Failed', tone: 'critical', time: ['Failed', 'finishedOn'] }],
]);

export function JobState({ state }: { state: string }): VNode {
  return <Badge tone={states.get(state)?.tone ?? 'neutral'}>{state}</Badge>;
}

export function QueuesPage({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { prefix = '', after } = parameters;
  return (
    <>
      <h1>Queues</h1>
      <PagedList
        noun="queues"
        parameters={parameters}
        loading={useQuery('queues', { prefix, after })}
        filter={<PrefixInput view="queues" prefix={prefix} />}
        whenEmpty="They appear here when an application uses BullMQ with LogLog as its backend."
        table={(queues) => <QueueTable queues={queues} />}
      />
    </>
  );
}

/** Failures come first, because they are the usual reason to open a queue. */
function firstState({ counts }: QueueSummary): string {
  return ['failed', ...states.keys()].find((state) => counts[state]) ?? 'waiting';
}

function QueueTable({ queues }: { queues: readonly QueueSummary[] }): VNode {
  return (
    <Table label="Queues">
      <thead>
        <tr>
          <th>Queue</th>
          {[...states].map(([state, { title }]) => (
            <th key={state} class="number">
              {title}
            </th>
          ))}
          <th class="number">Oldest wait</th>
        </tr>
      </thead>
      <tbody>
        {queues.map((queue) => (
          <tr key={queue.name}>
            <th scope="row" class="name">
              <a
                class="row-link"
                href={linkTo('queue', { name: queue.name, state: firstState(queue) })}
              >
                {visibleName(queueName(queue.name))}
              </a>{' '}
              {queue.paused && <Badge tone="warning">paused</Badge>}
            </th>
            {[...states.keys()].map((state) => (
              <td key={state} class="number muted">
                {queue.counts[state] ? (
                  <a class={`count ${state}`} href={linkTo('queue', { name: queue.name, state })}>
                    {queue.counts[state]}
                  </a>
                ) : (
                  0
                )}
              </td>
            ))}
            <td class="number">
              {queue.oldestWaitMs === 0 ? absent : duration(queue.oldestWaitMs)}
            </td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

export function QueueInspector({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { name = '', state = 'waiting', after } = parameters;
  const loading = useQuery('jobs', { queue: name, state, after });
  const { queue, state: loadedState = state } = loading.value ?? {};
  const tabs = (
    <nav class="tabs" aria-label="States">
      {[...states].map(([each, { title }]) => (
        <a
          key={each}
          class="button"
          href={linkTo('queue', { name, state: each })}
          aria-current={each === state}
        >
          {title} <b>{queue?.counts[each]}</b>
        </a>
      ))}
    </nav>
  );
  return (
    <>
      <h1>
        <a href={linkTo('queues')}>Queues</a> / {visibleName(queueName(name))}{' '}
        {queue?.paused && <Badge tone="warning">paused</Badge>}
      </h1>
      {state === 'failed' && Boolean(queue?.counts[state]) && (
        <Repair
          purpose="To retry all failed jobs"
          command={commandLine('jobs retry', [queueName(name)], ['--failed'])}
        />
      )}
      {loading.value && queue === undefined ? (
        <Empty title="No such queue" />
      ) : (
        <PagedList
          noun="jobs in this state"
          parameters={parameters}
          loading={loading}
          filter={tabs}
          table={(jobs) => <JobTable queue={name} state={loadedState} jobs={jobs} />}
        />
      )}
    </>
  );
}

function JobTable(props: { queue: string; state: string; jobs: readonly JobLine[] }): VNode {
  const { queue, state, jobs } = props;
  const [timeTitle, timeField] = states.get(state)?.time ?? added;
  const hasReasons = jobs.some(({ failedReason }) => failedReason);
  return (
    <Table label="Jobs">
      <thead>
        <tr>
          <th>ID</th>
          <th>Name</th>
          <th>{timeTitle} (UTC)</th>
          <th class="number">Attempts</th>
          {hasReasons && <th>Last failure</th>}
        </tr>
      </thead>
      <tbody>
        {jobs.map((job) => (
          <tr key={job.id}>
            <th scope="row" class="name short">
              <a class="row-link" href={linkTo('job', { queue, id: job.id })}>
                {visibleName(job.id)}
              </a>
            </th>
            <td class="name">{visibleName(job.name)}</td>
            <td>{timeToSeconds(job[timeField])}</td>
            <td class="number">{job.attemptsMade}</td>
            {hasReasons && <td class="prose">{visible(job.failedReason ?? '')}</td>}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

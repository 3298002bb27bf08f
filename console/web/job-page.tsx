/** One job: its attempts, failures, log and data. */
import type { ComponentChildren, VNode } from 'preact';
import type { JobView } from '../backend/console-messages.js';
import { visible, visibleName } from './data-formats.js';
import { timeToSeconds } from './display-units.js';
import { linkTo } from './page-address.js';
import { JobState } from './queues-page.js';
import { Concealed, Repair } from './record-widgets.js';
import { useQuery } from './server-link.js';
import { queueName } from '../../common/wording.js';
import { commandLine } from './target-commands.js';
import { Empty, Fact, Pending } from './widgets.js';

export function JobInspector({ queue, id }: { queue: string; id: string }): VNode {
  const loading = useQuery('job', { queue, id });
  const job = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('queues')}>Queues</a> /{' '}
        <a href={linkTo('queue', { name: queue, state: job?.state })}>
          {visibleName(queueName(queue))}
        </a>{' '}
        / {visibleName(id)} {job && <JobState state={job.state} />}
      </h1>
      {job === undefined && <Pending of={loading} />}
      {job === null && <Empty title="No such job">It may have been removed.</Empty>}
      {job && <Details queue={queue} job={job} />}
    </>
  );
}

function Details({ queue, job }: { queue: string; job: JobView }): VNode {
  const { id, state, failedReason, stacktrace, logs, logCount, returnValueBytes } = job;
  const operands = [queueName(queue), id];
  const value = (title: string, field: string, bytes: number): VNode => (
    <Concealed
      title={title}
      bytes={bytes}
      source={{ query: 'jobValue', input: { queue, id, field } }}
    />
  );
  return (
    <>
      <JobFacts job={job} />
      {failedReason && (
        <div class={`notice ${state === 'failed' ? 'critical' : 'warning'}`}>
          <strong>{state === 'failed' ? 'Failure' : 'Earlier failure'}</strong>
          <span class="text">{visible(failedReason)}</span>
        </div>
      )}
      <div class="repairs">
        {state === 'failed' && (
          <Repair purpose="To retry this job" command={commandLine('jobs retry', operands)} />
        )}
        {state !== 'active' && (
          <Repair purpose="To remove it" command={commandLine('jobs remove', operands)} />
        )}
      </div>
      {value('Data', 'data', job.dataBytes)}
      {returnValueBytes !== undefined && value('Return value', 'returnValue', returnValueBytes)}
      {stacktrace.length > 0 && (
        <Text
          title="Stack trace"
          remark={stacktrace.length > 1 && `${stacktrace.length} attempts, the latest first`}
        >
          {stacktrace.toReversed().map((trace, index) => (
            <pre key={index}>{visible(trace)}</pre>
          ))}
        </Text>
      )}
      {logCount > 0 && (
        <Text
          title="Log"
          remark={logCount > logs.length && `the last ${logs.length} of ${logCount} rows`}
        >
          <pre>{visible(logs.join('\n'))}</pre>
        </Text>
      )}
      {job.progress !== undefined && (
        <Text title="Progress">
          <pre>{visible(job.progress)}</pre>
        </Text>
      )}
      <Text title="Options">
        <pre>{visible(job.options)}</pre>
      </Text>
    </>
  );
}

/** As in BullMQ, a manual retry continues the count. */
function attemptsText({ attemptsMade: made, attemptsMax: limit }: JobView): string {
  return made <= limit ? `${made} of ${limit}` : `${made} (retried after the limit of ${limit})`;
}

function JobFacts({ job }: { job: JobView }): VNode {
  const { parent, processedBy, children } = job;
  const times = {
    Added: job.timestamp,
    Due: job.dueOn,
    Started: job.processedOn,
    Finished: job.finishedOn,
  };
  return (
    <dl class="card facts">
      <Fact name="Name">{visibleName(job.name)}</Fact>
      <Fact name="Attempts">{attemptsText(job)}</Fact>
      {Object.entries(times).map(
        ([title, timeMs]) =>
          timeMs !== undefined && (
            <Fact key={title} name={`${title} (UTC)`}>
              {timeToSeconds(timeMs)}
            </Fact>
          ),
      )}
      {processedBy && <Fact name="Worker">{visibleName(processedBy)}</Fact>}
      {parent && (
        <Fact name="Parent">
          <a href={linkTo('job', parent)}>
            {visibleName(`${queueName(parent.queue)} / ${parent.id}`)}
          </a>
        </Fact>
      )}
      {children > 0 && <Fact name="Children">{children}</Fact>}
    </dl>
  );
}

function Text(props: {
  title: string;
  remark?: string | false;
  children: ComponentChildren;
}): VNode {
  const { title, remark, children } = props;
  return (
    <section class="card" aria-label={title}>
      <div class="toolbar heading">
        <h2>{title}</h2>
        <span class="muted">{remark}</span>
      </div>
      <div class="text" tabIndex={0}>
        {children}
      </div>
    </section>
  );
}

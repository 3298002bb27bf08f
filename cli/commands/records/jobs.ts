/** `loglog jobs`: inspects, retries and removes the jobs of BullMQ. */
import { Command, Option } from 'commander';
import { quotedCommand } from '../../../common/shell-commands.js';
import { queueName } from '../../../common/wording.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { QueueSummary } from '../../../proto/job-summary.js';
import type { Inspector, JobDetails, JobRow, JobState } from '../../../records/inspector.js';
import { itemsOf } from '../../../records/inspector.js';
import { examples, invalid } from '../../shared/command-options.js';
import type { YesOption } from '../../shared/confirmation.js';
import { confirmLoss, yesOption } from '../../shared/confirmation.js';
import { printLines, printResult } from '../../shared/output.js';
import { countDescendants, countMissing, removedParents } from './job-relatives.js';
import { jobJson, jobLines, jobTable, queueTable, storedName } from './job-report.js';
import type { ListOptions, RecordOptions } from './record-command.js';
import {
  counted,
  limitOption,
  notFound,
  printTable,
  recordsSubcommand,
  withInspector,
} from './record-command.js';

/** The states that each flag selects, in the order of a list. */
const stateFlags = {
  failed: ['failed'],
  active: ['active'],
  waiting: ['waiting', 'prioritized', 'waiting-children'],
  delayed: ['delayed'],
  completed: ['completed'],
} as const satisfies Record<string, readonly JobState[]>;

type StateFlag = keyof typeof stateFlags;
type StateOptions = { readonly [Flag in StateFlag]?: true };

const allFlags = Object.keys(stateFlags) as StateFlag[];
const queueHelp = "the queue; with a prefix other than BullMQ's default, PREFIX:NAME";

export function jobsCommand(): Command {
  return new Command('jobs')
    .summary('inspect, retry and remove BullMQ jobs')
    .description('Inspect, retry and remove the jobs of BullMQ.')
    .addCommand(queuesCommand())
    .addCommand(listCommand())
    .addCommand(showCommand())
    .addCommand(retryCommand())
    .addCommand(removeCommand())
    .addHelpText(
      'after',
      examples(
        'loglog jobs queues',
        'loglog jobs list mail --failed',
        'loglog jobs show mail 42',
        'loglog jobs retry mail 42',
      ),
    );
}

function queuesCommand(): Command {
  return recordsSubcommand('queues', 'loglog jobs queues')
    .summary('list the queues with their jobs by state')
    .description('Print the number of jobs in each state, for every queue.')
    .addOption(limitOption('queues'))
    .action((options: ListOptions) =>
      withInspector(options, (inspector) =>
        printTable(
          itemsOf((after) => inspector.listQueues('', after)),
          options,
          queueTable,
        ),
      ),
    );
}

function listCommand(): Command {
  const command = recordsSubcommand('list', 'loglog jobs list mail --failed')
    .summary('list the jobs of a queue')
    .description(
      'Print the jobs of a queue by state. Finished jobs come newest first. ' +
        'The time is when a job finished, is due, started or was added.',
    )
    .argument('<queue>', queueHelp);
  for (const flag of allFlags) command.option(`--${flag}`, `list the ${flag} jobs`);
  return command
    .addOption(limitOption('jobs'))
    .action((name: string, options: ListOptions & StateOptions) =>
      withQueue(name, options, (inspector, queue) => {
        const flags = allFlags.filter((flag) => options[flag]);
        async function* jobs(): AsyncGenerator<JobRow> {
          for (const state of statesOf(flags.length === 0 ? allFlags : flags))
            yield* itemsOf((after) => inspector.listJobs(queue.name, state, after));
        }
        const none = `queue ${name} has no ${flags.length === 0 ? '' : `${flags.join(' or ')} `}jobs`;
        return printTable(jobs(), options, jobTable(none));
      }),
    );
}

function showCommand(): Command {
  return recordsSubcommand('show', 'loglog jobs show mail 42')
    .summary('show the data, attempts and failure of a job')
    .description('Print the state, data, attempts, stack trace and log of a job.')
    .argument('<queue>', queueHelp)
    .argument('<id>', 'the job')
    .action((name: string, id: string, options: RecordOptions) =>
      withQueue(name, options, async (inspector, queue) => {
        const job = await existingJob(inspector, queue, id);
        await printLines(...(options.json ? [jobJson(job)] : jobLines(job)));
      }),
    );
}

function retryCommand(): Command {
  return recordsSubcommand('retry', 'loglog jobs retry mail 42', 'loglog jobs retry mail --failed')
    .summary('run failed jobs again')
    .description(
      "Queue failed jobs again, as BullMQ's job.retry() does. A job that has used up its attempts gets one more.",
    )
    .argument('<queue>', queueHelp)
    .argument('[ids...]', 'the jobs')
    .option('--failed', 'retry all failed jobs')
    .action((name: string, ids: string[], options: RecordOptions & StateOptions) => {
      if (ids.length > 0 === (options.failed === true))
        throw invalid('give either the IDs of jobs or --failed');
      return withQueue(name, options, async (inspector, queue) => {
        const retried = await (options.failed
          ? inspector.retryFailedJobs(queue.name)
          : retryEach(inspector, await existingJobs(inspector, queue, ids)));
        await printResult(options, { retried }, `queued ${counted(retried, 'job')} again`);
      });
    });
}

async function retryEach(inspector: Inspector, jobs: readonly JobDetails[]): Promise<number> {
  const other = jobs.find(({ state }) => state !== 'failed');
  if (other !== undefined) {
    const hint =
      other.state === 'active' ? '; if its worker has died, the next worker runs it again' : '';
    const message = `job ${other.id} is ${other.state}, and only failed jobs can be retried; nothing was changed${hint}`;
    throw new LogLogError('CONDITION_FAILED', message);
  }
  return changeEach(jobs, 'retried', (job) => inspector.retryJob(job));
}

/** Stops at the first failure, and says which jobs came before it. */
async function changeEach(
  jobs: readonly JobDetails[],
  verb: string,
  change: (job: JobDetails) => Promise<void>,
): Promise<number> {
  for (const [index, job] of jobs.entries()) {
    await change(job).catch((cause: unknown) => {
      const { code, message, outcome } = asLogLogError(cause);
      const earlier = jobs.slice(0, index).map(({ id }) => id);
      const done = index === 0 ? '' : `; already ${verb}: ${earlier.join(', ')}`;
      throw new LogLogError(code, `job ${job.id}: ${message}${done}`, { outcome, cause });
    });
  }
  return jobs.length;
}

function removeCommand(): Command {
  const flags = allFlags.filter((flag) => flag !== 'active');
  const command = recordsSubcommand(
    'remove',
    'loglog jobs remove mail 42',
    'loglog jobs remove mail --failed',
  )
    .summary('remove jobs permanently')
    .description(
      'Remove jobs with their children, or all jobs in a state with the parents that wait only for them. Running jobs and the next job of a scheduler remain.',
    )
    .argument('<queue>', queueHelp)
    .argument('[ids...]', 'the jobs');
  for (const flag of flags) command.addOption(new Option(`--${flag}`, `remove all ${flag} jobs`));
  return command
    .addOption(yesOption())
    .action((name: string, ids: string[], options: RecordOptions & StateOptions & YesOption) => {
      const states = statesOf(flags.filter((flag) => options[flag]));
      if (ids.length > 0 === states.length > 0)
        throw invalid('give either the IDs of jobs or a state, such as --failed');
      return withQueue(name, options, async (inspector, queue) => {
        const removed = await (ids.length > 0
          ? removeEach(inspector, await existingJobs(inspector, queue, ids), name, options)
          : removeStates(inspector, queue, states, name, options));
        await printResult(options, { removed }, `removed ${counted(removed, 'job')}`);
      });
    });
}

async function removeEach(
  inspector: Inspector,
  jobs: readonly JobDetails[],
  givenName: string,
  options: YesOption,
): Promise<number> {
  const descendants = await countDescendants(inspector, jobs);
  if (jobs.length + descendants > 1)
    await confirmLoss(removalOf(jobs.length, descendants, 'descendant'), givenName, options);
  // Active jobs go first, so that a running one fails the command before it has removed the others.
  const ordered = jobs.toSorted(
    (a, b) => Number(b.state === 'active') - Number(a.state === 'active'),
  );
  await changeEach(ordered, 'removed', ({ queue, id }) => inspector.removeJob(queue, id));
  return jobs.length + descendants;
}

/** Jobs that arrive while the user is being asked remain. */
async function removeStates(
  inspector: Inspector,
  { name, counts }: QueueSummary,
  states: readonly JobState[],
  givenName: string,
  options: YesOption,
): Promise<number> {
  const askedMs = Date.now();
  const count = states.reduce((sum, state) => sum + (counts[state] ?? 0), 0);
  if (count === 0) return 0;
  const parents = await removedParents(inspector, name, states);
  const selectsParents = states.includes('waiting-children');
  await confirmLoss(
    removalOf(count, selectsParents ? 0 : parents.size, 'waiting ancestor'),
    givenName,
    options,
  );
  if (!options.yes && !selectsParents) {
    // A sibling that has completed during the prompt no longer protects its parent.
    const current = await removedParents(inspector, name, states);
    if ([...current].some((id) => !parents.has(id)))
      throw new LogLogError(
        'CONDITION_FAILED',
        'more parents would now be removed than you confirmed; nothing was changed, so repeat the command',
      );
  }
  let removed = 0;
  for (const state of states.toReversed())
    removed += await inspector.removeJobs(name, state, askedMs, (id) => parents.delete(id));
  return removed + (await countMissing(inspector, name, parents));
}

/** The action for `confirmLoss`. */
function removalOf(selected: number, relatives: number, relation: string): string {
  const detail = relatives === 0 ? '' : ` (including ${counted(relatives, relation)})`;
  return `removing ${counted(selected + relatives, 'job')}${detail} of queue`;
}

function statesOf(flags: readonly StateFlag[]): JobState[] {
  return flags.flatMap((flag) => stateFlags[flag]);
}

function withQueue(
  name: string,
  options: RecordOptions,
  work: (inspector: Inspector, queue: QueueSummary) => Promise<void>,
): Promise<void> {
  return withInspector(options, async (inspector) => {
    const queue = await inspector.queue(storedName(name));
    if (queue === undefined) throw notFound(`there is no queue ${name}; see 'loglog jobs queues'`);
    await work(inspector, queue);
  });
}

async function existingJob(
  inspector: Inspector,
  { name }: QueueSummary,
  id: string,
): Promise<JobDetails> {
  const job = await inspector.job(name, id);
  if (job !== undefined) return job;
  const queue = queueName(name);
  throw notFound(`queue ${queue} has no job ${id}; see ${quotedCommand('jobs list', [queue])}`);
}

/** A mistyped ID changes none of the others. */
async function existingJobs(
  inspector: Inspector,
  queue: QueueSummary,
  ids: readonly string[],
): Promise<JobDetails[]> {
  const jobs: JobDetails[] = [];
  for (const id of new Set(ids)) jobs.push(await existingJob(inspector, queue, id));
  return jobs;
}

/** A schedule is a stream of ticks and a consumer group that handles them. `Streams` documents the call. */
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { invalid } from '../api/call-arguments.js';
import { callError, throwCallError } from '../api/call-errors.js';
import { LogLogError } from '../../proto/errors.js';
import type { StreamService } from '../service/stream-service.js';
import { schedulesPrefix, ticksPath } from '../state/groups.js';
import { Calendar } from './calendar.js';
import { consume } from './consume.js';
import { DeliveredAppend } from './delivery.js';
import { unlessMissing } from './registry.js';
import { isSuperseded, readRecord } from './tick-record.js';
import { Ticker } from './ticker.js';
import type { Delivery, StreamWorker, WorkerOptions } from './worker-options.js';
import { checkGroupName, oneOf, workerTypes } from './worker-options.js';

/** Options of `streams.schedule`. */
export interface ScheduleOptions extends WorkerOptions {
  /** The IANA time zone of the cron expression. The default is UTC, regardless of the host's zone. */
  readonly timeZone?: string | undefined;
  /** Which ticks to run if several are due after an outage or a long run: only the `latest` (the default), or `all`. */
  readonly missed?: 'latest' | 'all' | undefined;
}

/** One run of a schedule, as the handler of `streams.schedule` receives it. */
export interface Tick extends Pick<Delivery, 'attempt' | 'fence' | 'signal'> {
  /** The scheduled time. It identifies the tick, and is the same in every attempt. */
  readonly time: Date;
}

const scheduleTypes: OptionTypes<ScheduleOptions> = {
  timeZone: optionTypes.text,
  missed: oneOf('latest', 'all'),
  ...workerTypes,
};

export async function schedule(
  service: StreamService,
  name: string,
  cron: string,
  handler: (tick: Tick) => unknown,
  options: ScheduleOptions,
): Promise<StreamWorker> {
  checkGroupName(name);
  if (typeof handler !== 'function')
    throw invalid(`the third argument of schedule must be the handler, got ${shown(handler)}`);
  checkOptions('schedule', options, scheduleTypes);
  const { timeZone = 'UTC', missed = 'latest', ...workerOptions } = options;
  const calendar = new Calendar(cron, timeZone);
  const objection = calendar.objection(service.clock.wallMs());
  // An application that ran with this calendar must still start.
  if (objection !== undefined && !(await isInUse(service, name, calendar))) throw objection;
  const settings = {
    ...workerOptions,
    prefix: `${schedulesPrefix}${name}/`,
    // An interrupted deletion can leave the ticks of an earlier schedule.
    from: 'now',
    onFailure: 'skip',
    trim: true,
    concurrency: 1,
  } as const;
  const worker = await consume(service, name, settings, async (delivery) => {
    const { path, offset, attempt, fence, signal } = delivery;
    const time = timeOf(delivery);
    if (time === undefined || path !== ticksPath(name))
      return worker.report(invalid(`ignored the append at ${offset} of ${path}: it is not a tick`));
    if (missed === 'latest' && (await isSkipped(service, delivery, calendar, time))) return;
    await handler({ time, attempt, fence, signal });
  });
  const ticker = new Ticker(service, worker.group, calendar, missed === 'all');
  try {
    await ticker.prepare();
  } catch (error) {
    await worker.close({ timeoutMs: 0 });
    throw callError(error);
  }
  if (objection !== undefined) {
    const message = `schedule ${name} continues as before, but a new one would be refused: ${objection.message}`;
    worker.report(new LogLogError('INVALID_ARGUMENT', message));
  }
  void ticker.run(worker.stopped, (error) => worker.report(error));
  return worker;
}

async function isInUse(service: StreamService, name: string, calendar: Calendar): Promise<boolean> {
  const { stream } = await service.perform('find', { path: ticksPath(name) }).catch(throwCallError);
  const record = readRecord(stream?.sequence, calendar);
  return (
    record?.digest === calendar.digest ||
    record?.progress.some((each) => each.calendar === calendar) === true
  );
}

/** Undefined for what another writer has appended, as release 0.3.0 allowed. */
function timeOf({ messages: [first] }: Delivery): Date | undefined {
  const time = new Date(String(first));
  return time.toJSON() === first && first !== null ? time : undefined;
}

/** A tick that has started is retried regardless, and so is a dead letter. */
async function isSkipped(
  service: StreamService,
  delivery: Delivery,
  calendar: Calendar,
  time: Date,
): Promise<boolean> {
  const { path, nextOffset, attempt } = delivery;
  if (attempt > 1 || DeliveredAppend.isLetter(delivery)) return false;
  const found = await service.perform('inspect', { path }).catch(unlessMissing);
  if (found === undefined || nextOffset >= found.nextOffset) return false;
  const record = readRecord(found.stream.sequence, calendar);
  return record !== undefined && isSuperseded(record, time.getTime());
}

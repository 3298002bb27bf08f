/** Sums the backlogs of groups over their logs, and shares a recent result among those who monitor them. */
import type { LogLogError } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';
import { callError } from '../api/call-errors.js';
import type { GroupLag } from '../../common/group-lag.js';
import type { LogLag } from '../service/group-reads.js';
import type { StreamService } from '../service/stream-service.js';
import { isSchedule } from '../state/groups.js';
import type { Registered } from './registry.js';
import { identityOf, logError, registeredGroups, unlessMissing } from './registry.js';

/** Counting takes time in proportion to the backlog, so metrics and the console reuse a result for so long. */
export const backlogReuseMs = 5000;

/** `error` is that of a log which could not be read. */
export type Backlog = Registered & { readonly isSchedule: boolean } & Pick<LogLag, 'missedAgoMs'> &
  (
    | { readonly lag: GroupLag; readonly error?: undefined }
    | { readonly lag?: undefined; readonly error: LogLogError }
  );

/** By name. A log that fails is not asked again, and does not affect the groups of other logs. */
export async function backlogsOf(
  service: StreamService,
  groups: readonly Registered[],
): Promise<Backlog[]> {
  const counts = groups.map((registered) => ({ registered, lags: [] as (LogLag | undefined)[] }));
  const errors = new Map<string | undefined, LogLogError>();
  const countIn = async (log: string | undefined): Promise<void> => {
    const perform = service.router.on(log);
    try {
      for (const { registered, lags } of counts) {
        if (!registered.logs.includes(log)) continue;
        lags.push(await perform('groupLag', identityOf(registered.group)).catch(unlessMissing));
      }
    } catch (error) {
      errors.set(log, asLogLogError(callError(await logError(service, log, error))));
    }
  };
  await Promise.all([...new Set(groups.flatMap(({ logs }) => logs))].map(countIn));
  return counts
    .map(({ registered, lags }): Backlog => {
      const [error] = registered.logs.flatMap((log) => errors.get(log) ?? []);
      const outcome = error === undefined ? { lag: sumOf(lags) } : { error };
      const ages = lags.flatMap((lag) => lag?.missedAgoMs ?? []);
      const missedAgoMs = ages.length === 0 ? undefined : Math.min(...ages);
      return { ...registered, isSchedule: isSchedule(registered.group), missedAgoMs, ...outcome };
    })
    .sort((a, b) => (a.group.name < b.group.name ? -1 : 1));
}

function sumOf(lags: readonly (GroupLag | undefined)[]): GroupLag {
  const values = (field: Exclude<keyof GroupLag, 'scanning'>): number[] =>
    lags.map((lag) => lag?.[field] ?? 0);
  const sum = (field: Exclude<keyof GroupLag, 'scanning'>): number =>
    values(field).reduce((a, b) => a + b, 0);
  return {
    pending: sum('pending'),
    leased: sum('leased'),
    parked: sum('parked'),
    retrying: sum('retrying'),
    deadLetters: sum('deadLetters'),
    pendingBytes: sum('pendingBytes'),
    oldestWaitMs: Math.max(...values('oldestWaitMs')),
    missedBytes: sum('missedBytes'),
    scanning: lags.some((lag) => lag?.scanning ?? true),
  };
}

export async function allBacklogs(service: StreamService): Promise<Backlog[]> {
  try {
    return await backlogsOf(service, await registeredGroups(service));
  } catch (error) {
    throw callError(error);
  }
}

/** Returns a function whose callers share one count at a time, and its result for `backlogReuseMs`. */
export function recentBacklogs(service: StreamService): () => Promise<readonly Backlog[]> {
  const { clock } = service;
  let result: Promise<Backlog[]> | undefined;
  let expiryMs = 0;
  return () => {
    if (result !== undefined && clock.monotonicMs() < expiryMs) return result;
    expiryMs = Infinity;
    result = allBacklogs(service);
    result.then(
      () => (expiryMs = clock.monotonicMs() + backlogReuseMs),
      () => (result = undefined),
    );
    return result;
  };
}

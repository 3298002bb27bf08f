/**
 * Work of the application that the status of its node reports. An activity is registered like a service, which also works
 * across threads, but is not announced to the cluster.
 */
import { LogLogError } from './errors.js';
import type { RelayHost } from './relay.js';

export const activities = {
  replaying: 'activity/replaying',
  /** The node offers streams, but nothing depends on them yet. */
  standby: 'activity/standby',
  growing: 'activity/growing',
} as const;

export type Activity = (typeof activities)[keyof typeof activities];

export function isActivity(service: string): boolean {
  return service.startsWith('activity/');
}

export async function during<Result>(
  relays: RelayHost | undefined,
  activity: Activity,
  work: () => Promise<Result>,
): Promise<Result> {
  const end = relays?.register(activity, () =>
    Promise.reject(new LogLogError('UNAVAILABLE', `${activity} is not a service`)),
  );
  try {
    return await work();
  } finally {
    end?.();
  }
}

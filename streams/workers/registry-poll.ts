/** Tells workers of new shards and of the deletion of their group. All workers of a service share one poll. */
import type { StreamService } from '../service/stream-service.js';
import { inBackground } from '../../common/keep-alive.js';
import type { GroupIdentity } from '../state/groups.js';
import type { Registered } from './registry.js';
import { groupAmong, registeredGroups } from './registry.js';

const pollMs = 2000;

interface GroupFollower {
  readonly group: GroupIdentity;
  readonly stopped: AbortSignal;
  readonly onLogs: (logs: Registered['logs']) => void;
  readonly onDeleted: (error: unknown) => void;
}

/** A poll ends with its last follower. */
const polls = new WeakMap<StreamService, RegistryPoll>();

export function followGroup(service: StreamService, follower: GroupFollower): void {
  if (follower.stopped.aborted) return;
  const poll = polls.get(service) ?? new RegistryPoll(service);
  polls.set(service, poll);
  poll.add(follower);
}

class RegistryPoll {
  readonly #service: StreamService;
  readonly #followers = new Set<GroupFollower>();
  #timer: { cancel(): void };

  constructor(service: StreamService) {
    this.#service = service;
    this.#timer = service.clock.after(pollMs, () => void this.#poll());
  }

  add(follower: GroupFollower): void {
    this.#followers.add(follower);
    follower.stopped.addEventListener('abort', () => {
      this.#followers.delete(follower);
      if (this.#followers.size > 0) return;
      this.#timer.cancel();
      polls.delete(this.#service);
    });
  }

  async #poll(): Promise<void> {
    // The result may lack a group that is created during the call.
    const followers = [...this.#followers];
    // The lanes report outages.
    const groups = await inBackground(() => registeredGroups(this.#service)).catch(() => undefined);
    for (const { group, stopped, onLogs, onDeleted } of followers) {
      if (groups === undefined || stopped.aborted) continue;
      try {
        onLogs(groupAmong(groups, group.name, group.token).logs);
      } catch (error) {
        onDeleted(error);
      }
    }
    if (this.#followers.size > 0)
      this.#timer = this.#service.clock.after(pollMs, () => void this.#poll());
  }
}

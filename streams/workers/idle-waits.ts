/**
 * Waits for due work. A busy worker has a call of its own. Those that have found nothing for a whole call share one
 * call per log, so the cost of idle groups hardly depends on their number.
 */
import { deferred } from '../../common/call-scope.js';
import type { Perform, RequestOf } from '../service/operations.js';
import type { StreamService } from '../service/stream-service.js';
import type { GroupIdentity } from '../state/groups.js';
import { groupsMax } from '../state/groups.js';
import type { DueWork } from '../state/leases.js';

const shared = new WeakMap<StreamService, Map<string | undefined, SharedWait>>();

/** May also resolve with nothing due. The caller then calls again, which reports any work or error. */
export async function waitForWork(
  service: StreamService,
  log: string | undefined,
  request: RequestOf<'awaitWork'>,
  stopped: AbortSignal,
): Promise<DueWork> {
  const perform = service.router.on(log);
  const isOver = (due: DueWork): boolean => due.ready || due.suspect || stopped.aborted;
  const first = await perform('awaitWork', request, stopped);
  if (isOver(first) || !request.takesSuspect) return first;
  const waits = shared.get(service) ?? new Map<string | undefined, SharedWait>();
  const wait = waits.get(log) ?? new SharedWait(perform);
  shared.set(service, waits.set(log, wait));
  const woken = deferred<void>();
  const leave = wait.join(request, () => woken.resolve());
  stopped.addEventListener('abort', leave);
  try {
    // This covers the time until the next shared call.
    const second = await perform('awaitWork', request, stopped);
    if (!isOver(second)) await woken.promise;
    return second;
  } finally {
    stopped.removeEventListener('abort', leave);
    leave();
  }
}

class SharedWait {
  readonly #perform: Perform;
  /** By the token of the group. */
  readonly #waiting = new Map<string, { group: GroupIdentity; wakers: Set<() => void> }>();
  #call: AbortController | undefined;

  constructor(perform: Perform) {
    this.#perform = perform;
  }

  /** Returns a function that ends the wait, and calls `wake`. */
  join({ name, token }: GroupIdentity, wake: () => void): () => void {
    const entry = this.#waiting.get(token) ?? { group: { name, token }, wakers: new Set() };
    const leave = (): void => {
      if (!entry.wakers.delete(leave)) return;
      if (entry.wakers.size === 0) this.#waiting.delete(token);
      if (this.#waiting.size === 0) this.#call?.abort();
      wake();
    };
    entry.wakers.add(leave);
    this.#waiting.set(token, entry);
    if (this.#call === undefined) void this.#run();
    return leave;
  }

  async #run(): Promise<void> {
    while (this.#waiting.size > 0) {
      this.#call = new AbortController();
      // There are more only if some were deleted, and their workers then stop.
      const groups = [...this.#waiting.values()].slice(-groupsMax).map(({ group }) => group);
      const tokens = await this.#perform('awaitAnyWork', { groups }, this.#call.signal).then(
        ({ indexes }) => indexes.map((index) => groups[index]?.token ?? ''),
        () => [...this.#waiting.keys()],
      );
      for (const token of tokens)
        for (const leave of this.#waiting.get(token)?.wakers ?? []) leave();
    }
    this.#call = undefined;
  }
}

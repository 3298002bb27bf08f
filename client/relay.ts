/** Sends a relayed call to one node, once. The caller chooses the node and decides whether to retry. */
import { asLogLogError, LogLogError, withOutcome } from '../proto/errors.js';
import { packageVersion } from '../proto/generated.js';
import type { RelayReply, RelayRight } from '../proto/relay.js';
import { checkRelayed } from '../proto/relay.js';
import type { Scope } from '../common/call-scope.js';
import { reasonOf } from '../common/call-scope.js';
import type { ClusterView } from './cluster/cluster-view.js';
import type { WatchedCall } from './health/node-health.js';

export interface RelayCall {
  readonly node: string;
  readonly service: string;
  readonly right: RelayRight;
  readonly payload: Buffer;
  readonly watched?: WatchedCall;
}

/** `root` is the view of the default log, which has every node as a member. */
export async function relay(
  root: ClusterView,
  log: ClusterView,
  { node, service, right, payload, watched }: RelayCall,
  scope: Scope,
): Promise<Buffer> {
  checkRelayed(payload, 'none');
  const { signal } = scope;
  const watch = watched && log.health.watch(node, watched, (error) => scope.abort(error));
  let isSent = false;
  try {
    await log.ready(signal);
    if (signal.aborted) throw reasonOf(signal);
    isSent = true;
    const appends = right === 'append';
    const request = { service, appends, payload, release: packageVersion, ...log.identity() };
    const api = root.findService(node) ?? log.service(node);
    const reply = await new Promise<RelayReply>((resolve, reject) => {
      // A node in this process may ignore the signal.
      scope.onAbort(reject);
      api.relay(request, signal).then(resolve, reject);
    });
    root.health.noteReceived(node, reply.payload.length);
    return reply.payload;
  } catch (error) {
    if (!isSent) throw error;
    const failure = signal.aborted
      ? withOutcome(reasonOf(signal), 'unknown')
      : asLogLogError(error);
    const isMisrouted = log.isMisrouted(failure);
    // The node may be new, or have another address.
    if (failure.code === 'UNAVAILABLE' || failure.code === 'DEADLINE' || isMisrouted)
      root.refresh();
    if (isMisrouted) throw new LogLogError('UNAVAILABLE', failure.message);
    throw failure;
  } finally {
    watch?.cancel();
  }
}

/** Sends a relayed call to one node, once. The caller chooses the node and decides whether to retry. */
import { asLogLogError, LogLogError, withOutcome } from '../proto/errors.js';
import { wasNeverSent } from '../proto/grpc.js';
import type { RelayRight } from '../proto/relay.js';
import { checkRelayed } from '../proto/relay.js';
import { reasonOf, untilAborted } from '../common/call-scope.js';
import type { ClusterView } from './cluster-view.js';

export interface RelayCall {
  readonly node: string;
  readonly service: string;
  readonly right: RelayRight;
  readonly payload: Buffer;
}

/** `root` is the view of the default log, which has every node as a member. */
export async function relay(
  root: ClusterView,
  log: ClusterView,
  { node, service, right, payload }: RelayCall,
  signal: AbortSignal,
): Promise<Buffer> {
  checkRelayed(payload, 'none');
  await log.ready(signal);
  if (signal.aborted) throw reasonOf(signal);
  const request = { service, appends: right === 'append', payload, ...log.identity() };
  try {
    const api = root.findService(node) ?? log.service(node);
    return (await untilAborted(api.relay(request, signal), signal)).payload;
  } catch (error) {
    const failure = signal.aborted
      ? withOutcome(reasonOf(signal), 'unknown')
      : asLogLogError(error);
    // The node may be new, or have another address.
    if (failure.code === 'UNAVAILABLE' || failure.code === 'DEADLINE') root.refresh();
    if (log.isMisrouted(failure)) throw new LogLogError('UNAVAILABLE', failure.message);
    throw wasNeverSent(failure) ? withOutcome(failure, 'none') : failure;
  }
}

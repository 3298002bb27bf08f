/** Sends a relayed call to one node, once. The caller chooses the node and decides whether to retry. */
import { asLogLogError, LogLogError, withOutcome } from '../proto/errors.js';
import { wasNeverSent } from '../proto/grpc.js';
import type { RelayRight } from '../proto/relay.js';
import { checkRelayed } from '../proto/relay.js';
import type { Timer } from '../common/clock.js';
import { reasonOf, Scope, untilAborted } from '../common/call-scope.js';
import type { ClusterView } from './cluster-view.js';

export interface RelayCall {
  readonly node: string;
  readonly service: string;
  readonly right: RelayRight;
  readonly payload: Buffer;
  /**
   * The caller can repeat the call on another node. It then fails as soon as its node has stopped answering, as a frozen
   * one does, or has lost contact with the leader, so that the holder of a lease reaches the next leader in time.
   */
  readonly failsOver?: boolean;
}

/** While a reply is this late, the nodes are asked for their status at this interval. */
const probeMs = 250;

/** `root` is the view of the default log, which has every node as a member. */
export async function relay(
  root: ClusterView,
  log: ClusterView,
  { node, service, right, payload, failsOver = false }: RelayCall,
  caller: AbortSignal,
): Promise<Buffer> {
  checkRelayed(payload, 'none');
  await log.ready(caller);
  if (caller.aborted) throw reasonOf(caller);
  const scope = failsOver ? new Scope(root.environment.clock, 'the call', {}, caller) : undefined;
  const probing = scope && abortIfImpaired(root, log, node, scope);
  const signal = scope?.signal ?? caller;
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
  } finally {
    probing?.cancel();
    scope?.end();
  }
}

function abortIfImpaired(view: ClusterView, log: ClusterView, node: string, scope: Scope): Timer {
  const { clock } = view.environment;
  const probe = (): void => {
    view.refresh();
    timer = clock.after(probeMs, check);
  };
  const check = (): void => {
    // A named log can have a quorum that the default log lacks.
    if (log === view && view.isIsolated(node))
      return scope.abort(new LogLogError('UNAVAILABLE', `node ${node} cannot reach the leader`));
    const answering = view.members.filter(({ answers }) => answers);
    if (answering.length === 0 || answering.some(({ id }) => id === node)) return probe();
    scope.abort(new LogLogError('UNAVAILABLE', `node ${node} has stopped answering`));
  };
  let timer = clock.after(probeMs, probe);
  return { cancel: () => timer.cancel() };
}

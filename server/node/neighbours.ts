/** Which nodes a node without an identity asks for its cluster. */
import { systemClock } from '../../common/system.js';
import type { Neighbours } from '../identity/bootstrap.js';
import { askAddresses, askPeers } from '../identity/discovery.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { WebSocketPeers } from '../peers/peer-transport.js';
import type { NodeId } from '../raft/types.js';
import type { NodeSettings } from '../settings/options.js';

export function clusterDiscovery(
  settings: NodeSettings,
  transport: WebSocketPeers | undefined,
  certificates: NodeCertificates | undefined,
): Neighbours['ask'] {
  const others = othersOf(settings);
  if (settings.join.length > 0) return () => askAddresses(settings.join, systemClock, certificates);
  if (others.size > 0 || transport === undefined)
    return () => askPeers(others, systemClock, certificates);
  let callers: Promise<string[]> | undefined;
  return async () => {
    callers ??= transport.awaitCallers();
    const answers = await askAddresses(await callers, systemClock, certificates);
    // A cluster with another name may still list this address. A silent caller may be a member of this one.
    return new Map(
      [...answers].filter(
        ([, answer]) => typeof answer === 'string' || answer.clusterName === settings.clusterName,
      ),
    );
  };
}

export function othersOf({ peers, id }: NodeSettings): ReadonlyMap<NodeId, string> {
  return new Map([...peers].filter(([other]) => other !== id));
}

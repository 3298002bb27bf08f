/** Which nodes a node without an identity asks for its cluster. */
import { systemClock } from '../../common/system.js';
import type { Neighbours } from '../identity/bootstrap.js';
import { askAddresses, askPeers, replyMsDefault } from '../identity/discovery.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import { HandshakeTimeout } from '../peers/handshake-timeout.js';
import type { WebSocketPeers } from '../peers/peer-transport.js';
import type { NodeId } from '../raft/types.js';
import type { NodeSettings } from '../settings/options.js';

type Answers = ReturnType<Neighbours['ask']>;

export function clusterDiscovery(
  settings: NodeSettings,
  transport: WebSocketPeers | undefined,
  certificates: NodeCertificates | undefined,
): Neighbours['ask'] {
  const others = othersOf(settings);
  const askAt = patientDiscovery(certificates);
  if (settings.join.length > 0) return () => askAt(settings.join);
  if (others.size > 0 || transport === undefined)
    return withGrowingTimeout((_: void, ms) => askPeers(others, systemClock, certificates, ms));
  let callers: Promise<string[]> | undefined;
  return async () => {
    callers ??= transport.awaitCallers();
    const answers = await askAt(await callers);
    // A cluster with another name may still list this address. A silent caller may be a member of this one.
    return new Map(
      [...answers].filter(
        ([, answer]) => typeof answer === 'string' || answer.clusterName === settings.clusterName,
      ),
    );
  };
}

/** Asks nodes of which only the addresses are known. */
export function patientDiscovery(
  certificates: NodeCertificates | undefined,
): (addresses: readonly string[]) => Answers {
  return withGrowingTimeout((addresses, ms) =>
    askAddresses(addresses, systemClock, certificates, ms),
  );
}

function withGrowingTimeout<Whom>(
  ask: (whom: Whom, timeoutMs: number) => Answers,
): (whom: Whom) => Answers {
  const timeout = new HandshakeTimeout(replyMsDefault);
  return async (whom) => {
    const startMs = systemClock.monotonicMs();
    const answers = await ask(whom, timeout.ms);
    if (systemClock.monotonicMs() - startMs > timeout.ms / 2) timeout.expired();
    return answers;
  };
}

export function othersOf({ peers, id }: NodeSettings): ReadonlyMap<NodeId, string> {
  return new Map([...peers].filter(([other]) => other !== id));
}

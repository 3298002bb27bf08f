/** One of the two connections between two nodes: it carries messages from one to the other. */
import type { NodeId } from '../server/raft/types.js';
import type { Delay } from './delays.js';
import type { LinkBacklog } from './link-backlog.js';

export class PeerLink {
  readonly from: NodeId;
  readonly to: NodeId;
  /** Packets in this direction vanish. */
  isCut = false;
  /** Whether the ends notice a cut of both directions only by a timeout. */
  isCutSilent = false;
  /** Overrides the network's delay. */
  delay: Delay | null = null;
  state: 'down' | 'connecting' | 'up' = 'down';
  /** The time since which the link has been up but delivering nothing. */
  silentSinceMs: number | null = null;
  /** The sender's incarnation when this connection was made. */
  incarnation = 0;
  /** Counts the connections: messages in flight are lost with theirs. */
  connection = 0;
  /** When the last message arrives, of all that have been sent. */
  lastArrivalMs = 0;
  /** Set once this connection has had limited bandwidth. */
  backlog: LinkBacklog | undefined;

  constructor(from: NodeId, to: NodeId) {
    this.from = from;
    this.to = to;
  }

  lose(): void {
    this.state = 'down';
    this.silentSinceMs = null;
    this.connection += 1;
    this.backlog?.close();
    this.backlog = undefined;
  }
}

/** Finds the voters that this node has no working link to. Between two followers, Raft notices that only in an election. */
import type { NodeId } from '../../raft/types.js';

/** A connected peer reports every second. */
const silentSecondsMin = 5;

export class PeerSilence {
  #silentSeconds = new Map<NodeId, number>();

  get silent(): NodeId[] {
    return [...this.#silentSeconds].flatMap(([id, seconds]) =>
      seconds >= silentSecondsMin ? [id] : [],
    );
  }

  /** A report has arrived from a peer to which this node can also send. */
  heard(peer: NodeId): void {
    this.#silentSeconds.delete(peer);
  }

  /** Call it every second, with the other voters. */
  tick(voters: readonly NodeId[]): void {
    this.#silentSeconds = new Map(voters.map((id) => [id, (this.#silentSeconds.get(id) ?? 0) + 1]));
  }
}

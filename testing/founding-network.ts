/** What simulated nodes answer to others that ask which cluster this is. */
import type { ClusterAnswer, Neighbours } from '../server/identity/bootstrap.js';
import type { ProcessClock } from './process-clock.js';

export class FoundingNetwork {
  readonly #answers = new Map<string, { answer: ClusterAnswer; clock: ProcessClock }>();
  #clusterId: string | null = null;

  /** The ID of the cluster that the nodes have bootstrapped. */
  get clusterId(): string {
    if (this.#clusterId === null) throw new Error('no node is a member yet');
    return this.#clusterId;
  }

  /** `others` are the nodes that this one is told of when it is started. */
  neighboursOf(id: string, others: readonly string[], clock: ProcessClock): Neighbours {
    return {
      announce: (answer) => {
        this.#answers.set(id, { answer, clock });
        if (answer.phase !== 'member') return;
        this.#clusterId ??= answer.clusterId;
        if (answer.clusterId !== this.#clusterId) throw new Error('there are two clusters');
      },
      ask: async () => new Map(others.map((other) => [other, this.#answerOf(other)])),
    };
  }

  /** The nodes are about to form another cluster on purpose. */
  forget(): void {
    this.#clusterId = null;
  }

  /** Its process has ended. */
  leave(id: string): void {
    this.#answers.delete(id);
  }

  #answerOf(id: string): ClusterAnswer | string {
    const found = this.#answers.get(id);
    return found === undefined || found.clock.isPaused ? 'it does not answer' : found.answer;
  }
}

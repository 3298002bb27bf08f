/**
 * Copies of large bodies for the nodes that do not lead, so that the leader sends them a reference
 * instead. All of this is best effort: what a node does not get here, it gets from the leader.
 */
import { isLoopback, splitAddress } from '../../common/parse/address.js';
import type {
  ProducerIdentity,
  StagedBody,
  StageReply,
  UploadStream,
} from '../../proto/service.js';
import { protocolVersions } from '../../proto/versions.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { slowCheckMs } from '../timing.js';

/** Bytes queued for a node that does not keep up. Beyond this the leader sends it the bodies. */
export const stageQueueBytesMax = 4 * 2 ** 20;

/**
 * One producer's `Stage` stream to one node. It is opened by the first body that it could take, or when the
 * stream to the leader breaks: the node then tells on it who leads next.
 */
export class StageLink {
  readonly nodeId: string;
  readonly #cluster: ClusterView;
  readonly #identity: ProducerIdentity;
  /** The node needs these bodies again. */
  readonly #onMissing: (sequences: readonly number[], link: StageLink) => void;
  readonly #queue: StagedBody[] = [];
  #queuedBytes = 0;
  #stream: UploadStream<StagedBody> | undefined;
  #isWelcome = false;
  #isWritable = false;
  #pausedUntilMs = 0;
  #isLocal = false;

  constructor(
    cluster: ClusterView,
    identity: ProducerIdentity,
    nodeId: string,
    onMissing: (sequences: readonly number[], link: StageLink) => void,
  ) {
    this.nodeId = nodeId;
    this.#cluster = cluster;
    this.#identity = identity;
    this.#onMissing = onMissing;
  }

  /** Whether the node was last reached in this process or over loopback. */
  get isLocal(): boolean {
    return this.#isLocal;
  }

  /** Whether `offer` would take a body of this size now. */
  takes(bytes: number): boolean {
    this.connect();
    if (!this.#isWelcome) return false;
    return this.#isClear || this.#queuedBytes + bytes <= stageQueueBytesMax;
  }

  /** Sends the body, now or as soon as the node takes more; or drops it. */
  offer(staged: StagedBody): void {
    if (!this.takes(staged.body.length)) return;
    if (this.#isClear) return this.#send(staged);
    this.#queue.push(staged);
    this.#queuedBytes += staged.body.length;
  }

  close(): void {
    this.#pausedUntilMs = Infinity;
    this.#drop();
  }

  get #isClear(): boolean {
    return this.#isWritable && this.#queue.length === 0;
  }

  /** Opens the stream, unless there is one or the last has just failed. */
  connect(): void {
    const { clock } = this.#cluster.environment;
    if (this.#stream !== undefined || clock.monotonicMs() < this.#pausedUntilMs) return;
    const service = this.#cluster.findService(this.nodeId);
    if (service === undefined) return;
    this.#isLocal = isOnThisHost(this.#cluster, this.nodeId);
    const hello = { versions: protocolVersions, ...this.#cluster.identity(), ...this.#identity };
    const stream = service.stage(hello, {
      onReply: (reply) => {
        if (this.#stream === stream) this.#onReply(reply);
      },
      onDrain: () => {
        if (this.#stream === stream) this.#onDrain();
      },
      onClose: () => {
        if (this.#stream !== stream) return;
        this.#drop();
        this.#pausedUntilMs = clock.monotonicMs() + slowCheckMs;
        this.#cluster.refresh();
      },
    });
    this.#stream = stream;
  }

  #onReply(reply: StageReply): void {
    if (reply.type === 'missing') return this.#onMissing(reply.sequences, this);
    if (reply.type === 'leader') return this.#cluster.noteLeader(reply.change);
    this.#isWelcome = true;
    this.#isWritable = true;
    this.#cluster.noteLeader(reply.leader);
  }

  #onDrain(): void {
    this.#isWritable = true;
    while (this.#isWritable) {
      const staged = this.#queue.shift();
      if (staged === undefined) return;
      this.#queuedBytes -= staged.body.length;
      this.#send(staged);
    }
  }

  #send(staged: StagedBody): void {
    this.#isWritable = this.#stream?.send(staged) ?? false;
  }

  #drop(): void {
    const stream = this.#stream;
    this.#stream = undefined;
    this.#isWelcome = false;
    this.#isWritable = false;
    this.#queue.length = 0;
    this.#queuedBytes = 0;
    stream?.close();
  }
}

function isOnThisHost({ environment, members }: ClusterView, nodeId: string): boolean {
  if (nodeId === environment.localNode) return true;
  const address = splitAddress(members.find(({ id }) => id === nodeId)?.address ?? '');
  return address !== undefined && isLoopback(address);
}

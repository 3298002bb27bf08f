/**
 * The `Write` stream of a producer. It goes to whoever leads; it is opened when there is something to send,
 * and again whenever it has ended or another node leads.
 */
import type { Timer } from '../../common/clock.js';
import type { LogLogError } from '../../proto/errors.js';
import type {
  UploadHandlers,
  UploadStream,
  WriteBatch,
  WriteHello,
  WriteReply,
} from '../../proto/service.js';
import { protocolVersions } from '../../proto/versions.js';
import { Backoff } from '../../common/call-scope.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { KnownLeader } from '../cluster/leader-tracker.js';
import { checkMs } from '../timing.js';

export type Welcome = Extract<WriteReply, { type: 'welcome' }>;

export interface LeaderStreamHandlers {
  /** Whether anything waits for the leader. */
  isNeeded(): boolean;
  hello(): Pick<WriteHello, 'producer' | 'session' | 'epoch'>;
  /** A new stream is open. What was sent on the one before it will not be answered any more. */
  onWelcome(welcome: Welcome): void;
  onReply(reply: Exclude<WriteReply, Welcome>): void;
  /** There is room again. */
  onDrain(): void;
  /** The stream has ended, or could not be opened. */
  onLost(error: LogLogError | undefined): void;
}

export class LeaderStream {
  readonly #cluster: ClusterView;
  readonly #handlers: LeaderStreamHandlers;
  readonly #backoff: Backoff;
  readonly #stopFollowing: () => void;
  /** What was known when the stream was opened last. */
  #leader: KnownLeader | undefined;
  #stream: UploadStream<WriteBatch> | undefined;
  #isWelcome = false;
  #isWritable = false;
  #timer: Timer | undefined;
  #hasReplied = false;
  #isClosed = false;

  constructor(cluster: ClusterView, handlers: LeaderStreamHandlers) {
    this.#cluster = cluster;
    this.#handlers = handlers;
    this.#backoff = new Backoff(cluster.environment.random, checkMs);
    this.#stopFollowing = cluster.onChange(() => this.#onClusterChange());
  }

  /** The node that the stream goes to. */
  get nodeId(): string | undefined {
    return this.#leader?.id;
  }

  /** A batch sent now leaves now. */
  get isReady(): boolean {
    return this.#isWelcome && this.#isWritable;
  }

  /** To be called whenever something waits for the leader: opens the stream if there is none. */
  need(): void {
    if (this.#timer !== undefined || this.#isClosed) return;
    if (this.#stream === undefined) this.#open();
    this.#lookAgainLater();
  }

  send(batch: WriteBatch): void {
    this.#isWritable = this.#stream?.send(batch) ?? false;
  }

  /** Ends the stream. The next one begins with a new hello. */
  restart(): void {
    this.#drop();
    this.need();
  }

  close(): void {
    this.#isClosed = true;
    this.#stopFollowing();
    this.#drop();
  }

  #onClusterChange(): void {
    const { leader } = this.#cluster;
    if (leader.id === undefined || leader === this.#leader) return;
    if (this.#stream !== undefined && leader.id === this.nodeId) return;
    this.#drop();
    if (this.#handlers.isNeeded()) this.need();
  }

  /** While a reply is late, asks all nodes for the leader. Only a new leader is a reason to leave the stream. */
  #lookAgainLater(): void {
    const delayMs = this.#isWelcome ? checkMs : this.#backoff.next();
    this.#hasReplied = false;
    this.#timer = this.#cluster.environment.clock.after(delayMs, () => {
      this.#timer = undefined;
      if (!this.#handlers.isNeeded()) return;
      if (!this.#hasReplied) this.#cluster.refresh();
      this.need();
    });
  }

  #open(): void {
    const { leader } = this.#cluster;
    this.#leader = leader;
    const service = leader.id === undefined ? undefined : this.#cluster.findService(leader.id);
    if (service === undefined) return this.#cluster.refresh();
    const handlers: UploadHandlers<WriteReply> = {
      onReply: (reply) => {
        if (this.#stream === stream) this.#onReply(reply);
      },
      onDrain: () => {
        if (this.#stream !== stream) return;
        this.#isWritable = true;
        this.#handlers.onDrain();
      },
      onClose: (error) => {
        if (this.#stream === stream) this.#onClose(error);
      },
    };
    const { isMachine } = this.#cluster;
    const hello = {
      versions: protocolVersions,
      ...this.#cluster.identity(),
      ...(isMachine && { isMachine }),
    };
    const stream = service.write({ ...hello, ...this.#handlers.hello() }, handlers);
    this.#stream = stream;
  }

  #onReply(reply: WriteReply): void {
    this.#cluster.health.noteReceived(this.nodeId ?? '', 0);
    if (reply.type === 'welcome') {
      this.#isWelcome = true;
      this.#isWritable = true;
      this.#handlers.onWelcome(reply);
    } else {
      // Not after a welcome: a leader that accepts the stream and ends it again makes no progress.
      this.#backoff.reset();
      this.#hasReplied = true;
      this.#handlers.onReply(reply);
    }
  }

  #onClose(error: LogLogError | undefined): void {
    this.#drop();
    this.#cluster.refresh();
    this.#lookAgainLater();
    this.#handlers.onLost(error);
  }

  #drop(): void {
    const stream = this.#stream;
    this.#stream = undefined;
    this.#isWelcome = false;
    this.#isWritable = false;
    this.#timer?.cancel();
    this.#timer = undefined;
    stream?.close();
  }
}

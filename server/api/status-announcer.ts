/** Announces the digest of the node's status to every connected client; see proto/status-digest.ts. */
import type { ServerHttp2Session } from 'node:http2';
import type { NodeApi } from '../../proto/methods.js';
import { encodeAnnouncement, statusDigest } from '../../proto/status-digest.js';

/** The delay of an announcement, which adds to the pause of a reader at an impaired node. */
const sampleIntervalMs = 250;

const neverAborted = new AbortController().signal;

export class StatusAnnouncer {
  readonly #service: Pick<NodeApi, 'status'>;
  /** The digest that each session was last sent. */
  readonly #sessions = new Map<ServerHttp2Session, number | undefined>();
  #timer: NodeJS.Timeout | undefined;

  constructor(service: Pick<NodeApi, 'status'>) {
    this.#service = service;
  }

  /** A client subscribes with its first ping, so that short-lived clients cost nothing. */
  add(session: ServerHttp2Session): void {
    session.once('ping', () => {
      this.#sessions.set(session, undefined);
      this.#timer ??= setInterval(() => void this.#announce(), sampleIntervalMs).unref();
    });
    session.once('close', () => {
      this.#sessions.delete(session);
      if (this.#sessions.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
  }

  async #announce(): Promise<void> {
    // A node that has stopped announces a digest that matches no status.
    const digest = await this.#service.status({}, neverAborted).then(statusDigest, () => 0);
    for (const [session, sent] of this.#sessions) {
      if (sent === digest || session.destroyed) continue;
      // A session with too many unanswered pings gets the announcement later.
      if (session.ping(encodeAnnouncement(digest), () => undefined))
        this.#sessions.set(session, digest);
    }
  }
}

/** Why a request is not carried out. The state rejects like the gateway, and with the status codes of HTTP. */
import type { StreamRecord } from './stream-record.js';

/** What the headers of a response say about a producer. */
export interface ProducerReply {
  readonly epoch?: number;
  readonly sequence?: number;
  /** The next sequence, when another has come. */
  readonly expected?: number;
  readonly received?: number;
}

/** What became of a request. */
export interface Reply {
  readonly status: number;
  readonly message?: string;
  /** The stream after the request. */
  readonly stream?: StreamRecord | undefined;
  readonly producer?: ProducerReply;
  /** The command had no effect, and must be submitted again with a resolved position. */
  readonly needsPosition?: true;
}

export class Rejected extends Error {
  readonly reply: Reply;

  constructor(status: number, message: string, more: Pick<Reply, 'stream' | 'producer'> = {}) {
    super(message);
    this.reply = { status, message, ...more };
  }
}

/** Faults in the stream that multiplexes relayed calls. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

export const relayMutations: readonly Mutation[] = [
  breaks('retries are exact', 'relay-repeats-sent', 'repeats the sent calls of a broken stream', [
    'this.#repeatAfter(this.#lastSentId);',
    'this.#repeatAfter(0);',
    'RelayStream',
  ]),
  breaks('retries are exact', 'relay-repeats-accepted', 'repeats the last accepted call', [
    'return this.#repeatAfter(reply.lastAccepted)',
    'return this.#repeatAfter(reply.lastAccepted - 1)',
    'RelayStream',
  ]),
  breaks('retries are exact', 'relay-accepts-late', 'executes calls that it has declined', [
    "if (this.#state !== 'open') return; const { id } = request;",
    'const { id } = request;',
  ]),
  breaks('outcomes are honest', 'relay-lost-is-none', 'reports a lost call as not executed', [
    "{ outcome: 'unknown', cause }",
    "{ outcome: 'none', cause }",
    'RelayStream',
  ]),
  breaks('rights are asked for', 'relay-keeps-token', 'ignores a renewed token', [
    'lane.stream?.token !== token',
    'false',
    'RelayCalls',
  ]),
  breaks('framing is checked', 'relay-any-id', 'accepts an id twice', [
    'id <= this.#lastId',
    'false',
    'RelayStreamCall',
  ]),
  breaks('nobody waits for the slow', 'relay-whole-replies', 'sends a long reply in one message', [
    'reply.payload.length > relayPieceBytesMax',
    'false',
    'RelayStreamCall',
  ]),
  breaks(
    'nobody waits for the slow',
    'relay-keeps-memory',
    'never releases the memory of a reply',
    [
      'call.replyMemory?.release(); if (this.#calls.size > 0) return;',
      'if (this.#calls.size > 0) return;',
      'RelayStreamCall',
    ],
  ),
  breaks('nobody waits for the slow', 'relay-one-lane', 'queues small calls behind large ones', [
    'call.bytes > smallMessageBytesMax ? this.#large : this.#small',
    'this.#large',
  ]),
  breaks('nobody waits for the slow', 'relay-idle-writer', 'counts an idle stream as a writer', [
    'this.#connection?.setIdle(true);',
    '',
  ]),
];

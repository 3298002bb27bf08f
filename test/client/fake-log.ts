/** One committed log with the leader's rules: what the nodes of a FakeCluster agree on. */
import type { Batch, BatchKind } from '../../proto/batch.js';
import {
  batchEnd,
  buildBatch,
  genesisChain,
  noKey,
  noProducer,
  sumsOf,
} from '../../proto/batch.js';
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import { entryLengthBytes, headerBytes } from '../../proto/limits.js';
import type {
  Acknowledgement,
  AppendReply,
  AppendRequest,
  ProducerIdentity,
  WriteBatch,
  WriteHello,
} from '../../proto/service.js';

interface KnownProducer {
  readonly session: number;
  readonly epoch: number;
  readonly last?: Acknowledgement | undefined;
  readonly batches: Map<number, { readonly position: Acknowledgement; readonly body: Buffer }>;
}

export class FakeLog {
  readonly batches: Batch[] = [];
  /** By name, or by session for those without one. */
  readonly producers = new Map<string, KnownProducer>();
  readonly keys = new Map<string, AppendReply>();
  end = 0;
  dataEnd = 0;
  token = Buffer.alloc(0);
  #chain: string;
  #timeMs = 1_700_000_000_000;

  constructor(clusterId: string) {
    this.#chain = genesisChain(clusterId);
  }

  /** Begins the session, or continues it; throws if it is over. */
  open(hello: WriteHello, term: number): { epoch: number; last?: Acknowledgement } {
    const name = nameOf(hello);
    let known = this.producers.get(name);
    if (hello.epoch !== 0) {
      const problem = problemOf(known, hello.epoch);
      if (problem !== undefined) throw problem;
    } else if (known?.session !== hello.session) {
      const { offset } = this.#commit('open', name, hello.session, Buffer.alloc(0), term);
      const last = known?.last;
      known = { session: hello.session, epoch: offset, last, batches: new Map() };
      this.producers.set(name, known);
    }
    const { epoch = 0, last } = known ?? {};
    return { epoch, ...(last !== undefined && { last }) };
  }

  /** Commits the batch and returns where, or returns why not. */
  order(hello: WriteHello, batch: WriteBatch, term: number): Acknowledgement | LogLogError {
    const name = nameOf(hello);
    const known = this.producers.get(name);
    if (known === undefined) return new LogLogError('PRODUCER_EXPIRED', 'not known');
    if (known.session !== hello.session) return new LogLogError('EPOCH_FENCED', 'a newer session');
    const { sequence, kind, body } = batch;
    const original = known.batches.get(sequence);
    if (original?.body.equals(body) === true) return original.position;
    if (original !== undefined || sequence < (known.last?.sequence ?? 0)) {
      return new LogLogError('SEQUENCE_REUSED', 'other bytes');
    }
    const conflict = this.#conflictOf(batch);
    if (conflict !== undefined) return conflict;
    const position = this.#commit(kind === 'fence' ? 'fence' : 'data', name, sequence, body, term);
    known.batches.set(sequence, { position, body });
    this.producers.set(name, { ...known, last: position });
    if (kind === 'fence') this.token = Buffer.from(body.subarray(entryLengthBytes));
    else this.dataEnd = position.end;
    return position;
  }

  appendKeyed({ key = '', entries }: AppendRequest, term: number): AppendReply {
    const known = this.keys.get(key);
    if (known !== undefined) return { ...known, existing: true };
    const { offset, end } = this.#commit('data', noProducer, 0, encodeEntries(entries), term);
    this.dataEnd = end;
    let at = offset + headerBytes;
    const entryOffsets = entries.map((entry) => {
      at += entryLengthBytes + entry.length;
      return at - entryLengthBytes - entry.length;
    });
    const reply = { offset, end, entryOffsets, existing: false, proof: '0'.repeat(16) };
    this.keys.set(key, reply);
    return reply;
  }

  /** A new leader's first batch: an offset that no client asked for. */
  addNoop(term: number): void {
    this.#commit('noop', noProducer, 0, Buffer.alloc(0), term);
  }

  #conflictOf({ expect, token }: WriteBatch): LogLogError | undefined {
    if (expect !== undefined && (expect < this.dataEnd || expect > this.end)) {
      const code = expect > this.end ? 'CONDITION_AHEAD' : 'CONDITION_FAILED';
      return new LogLogError(code, 'another end', { end: this.dataEnd });
    }
    if (token === undefined || token.equals(this.token)) return undefined;
    return new LogLogError('TOKEN_MISMATCH', 'another token');
  }

  #commit(
    kind: BatchKind,
    producer: string,
    sequence: number,
    body: Buffer,
    term: number,
  ): Acknowledgement {
    const checked = checkEntries(body);
    const header = {
      offset: this.end,
      term,
      timeMs: this.#timeMs++,
      kind,
      producer: Buffer.from(producer).toString('hex').padEnd(16, '0').slice(0, 16),
      epoch: 0,
      sequence,
      entryCount: checked.ok ? checked.count : 0,
      key: noKey,
      ...sumsOf(body),
    };
    const batch = buildBatch(header, Buffer.from(body), this.#chain);
    this.#chain = batch.header.chain;
    this.batches.push(batch);
    this.end = batchEnd(batch.header);
    return { sequence, offset: batch.header.offset, end: this.end };
  }
}

function nameOf({ producer, session }: ProducerIdentity): string {
  return producer ?? String(session);
}

function problemOf(known: KnownProducer | undefined, epoch: number): LogLogError | undefined {
  if (known === undefined) return new LogLogError('PRODUCER_EXPIRED', 'not known');
  return known.epoch === epoch ? undefined : new LogLogError('EPOCH_FENCED', 'a newer session');
}

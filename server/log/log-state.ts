/**
 * The state that the log describes up to an offset: producers, idempotency keys, fencing token, terms,
 * memberships, cursors, and where it was trimmed. It is a function of the batches and nothing else, so every node has the same one at the same offset, and a
 * truncation or a checkpoint rebuilds it exactly.
 */
import type { BatchHeader, Chain, KeyHash } from '../../proto/batch.js';
import { batchEnd, noProducer } from '../../proto/batch.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { checkEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { entryLengthBytes, tokenBytesMax } from '../../proto/limits.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import { isConsumerCursor, isProtected } from '../../proto/protective-cursors.js';
import type { MembershipAt, TermStart } from '../raft/types.js';
import { AppendKeys } from './append-keys.js';
import type { ArchiveState } from './archive-state.js';
import { archiveFromJson, archiveIn, archiveToJson } from './archive-state.js';
import type { Catalogue } from './catalogue.js';
import { catalogueFromJson, withRecords } from './catalogue.js';
import type { Cursors, Holds } from './cursors.js';
import { cursorsFromJson, holdsFromJson, holdsToJson, withCursor, withHold } from './cursors.js';
import { membershipAtFromJson, membershipAtToJson, membershipIn } from './membership-body.js';
import type { ProducerBatch, Verdict } from './producers.js';
import { Producers } from './producers.js';
import type { Place } from './scan.js';
import type { Trim } from './trim.js';
import { trimFromJson, trimIn } from './trim.js';
import { asCount, asFields, asList, asText } from '../disk/json-file.js';
import type { Role } from './role.js';
import { cursorsWith, roleFromJson, roleIn } from './role.js';
import type { SpaceState } from './space-state.js';
import { spaceFromJson, spaceIn } from './space-state.js';

interface Fields {
  endOffset: number;
  endChain: Chain;
  lastTerm: number;
  lastTimeMs: number;
  dataEnd: number;
  /** The parts of `dataPoint`. The chain value is null before the first batch that has `pointsSequence`. */
  pointEnd: number;
  pointChain: Chain | null;
  token: Buffer | null;
  terms: readonly TermStart[];
  memberships: readonly MembershipAt[];
  /** The trim with the greatest offset. */
  trim: Trim | null;
  archive: ArchiveState | null;
  space: SpaceState | null;
  role: Role | null;
  catalogue: Catalogue;
  cursors: Cursors;
  holds: Holds;
  readonly producers: Producers;
  readonly keys: AppendKeys;
}

/**
 * The sequence number of a `noop` batch from which on the state has a `dataPoint`. Releases before 0.14.0 wrote 0, and the
 * digests of their bases must not change.
 */
export const pointsSequence = 1;

const kindsWithState: ReadonlySet<BatchHeader['kind']> = new Set([
  'fence',
  'membership',
  'trim',
  'cursor',
  'archive',
  'logs',
  'space',
  'role',
]);

/** Whether the state depends on what is inside the batch. */
export function needsBody({ kind }: BatchHeader): boolean {
  return kindsWithState.has(kind);
}

export class LogState {
  readonly #fields: Fields;

  private constructor(fields: Fields) {
    this.#fields = fields;
  }

  /** The state before the first batch. */
  static empty(genesis: Chain): LogState {
    return new LogState({
      endOffset: 0,
      endChain: genesis,
      lastTerm: 0,
      lastTimeMs: 0,
      dataEnd: 0,
      pointEnd: 0,
      pointChain: null,
      token: null,
      terms: [],
      memberships: [],
      trim: null,
      archive: null,
      space: null,
      role: null,
      catalogue: [],
      cursors: new Map(),
      holds: new Map(),
      producers: new Producers(),
      keys: new AppendKeys(),
    });
  }

  get endOffset(): number {
    return this.#fields.endOffset;
  }

  get endChain(): Chain {
    return this.#fields.endChain;
  }

  /** Where the next batch begins, and what it must follow. */
  get place(): Place {
    const { endOffset: offset, endChain: chain, lastTerm: term, lastTimeMs: timeMs } = this.#fields;
    return { offset, chain, term, timeMs };
  }

  /** The term of the last batch; 0 if there is none. */
  get lastTerm(): number {
    return this.#fields.lastTerm;
  }

  /** The time of the last batch; 0 if there is none. */
  get lastTimeMs(): number {
    return this.#fields.lastTimeMs;
  }

  /** End of the last data batch, apart from the records of machines that have left; 0 if there is none. */
  get dataEnd(): number {
    return this.#fields.dataEnd;
  }

  /**
   * A point with no entry after it: that of the last data batch. If an earlier release wrote that batch, or there is none, it
   * is the point of the first `noop` with `pointsSequence`, and until then the end of the log.
   */
  get dataPoint(): ChainPoint {
    const { pointEnd, pointChain, endOffset, endChain } = this.#fields;
    return pointChain === null
      ? { end: endOffset, chain: endChain }
      : { end: pointEnd, chain: pointChain };
  }

  /** The current fencing token; null if there is none. */
  get token(): Buffer | null {
    return this.#fields.token;
  }

  /** Ascending. A returned list is never modified. */
  get terms(): readonly TermStart[] {
    return this.#fields.terms;
  }

  /** In log order. A returned list is never modified. */
  get memberships(): readonly MembershipAt[] {
    return this.#fields.memberships;
  }

  /** Where the log is to begin; null if it never was trimmed. */
  get trim(): Trim | null {
    return this.#fields.trim;
  }

  /** Null if the log has no archive. */
  get archive(): ArchiveState | null {
    return this.#fields.archive;
  }

  /** Null until the log has a policy of reclaiming, or has been reclaimed. */
  get space(): SpaceState | null {
    return this.#fields.space;
  }

  /** Null in a log that has never had a machine, and until the data of an earlier release has been examined. */
  get role(): Role | null {
    return this.#fields.role;
  }

  /** Empty, except in a default log. */
  get catalogue(): Catalogue {
    return this.#fields.catalogue;
  }

  /** Where the log begins for readers. */
  get firstOffset(): number {
    return Math.max(this.trim?.offset ?? 0, this.archive?.start ?? 0);
  }

  /**
   * Where the log is to begin on the disks of a lineage. Evictions of another lineage do not count: its archive
   * may be gone, and a restored backup the only copy.
   */
  localTrim(lineage: number): Trim | null {
    const { trim, archive } = this.#fields;
    const evict = archive?.lineage === lineage ? archive.evict : null;
    return evict === null ? trim : laterTrim(trim, evict);
  }

  /** A returned map is never modified. */
  get cursors(): Cursors {
    return this.#fields.cursors;
  }

  /** A returned map is never modified. */
  get holds(): Holds {
    return this.#fields.holds;
  }

  get producers(): Producers {
    return this.#fields.producers;
  }

  get keys(): AppendKeys {
    return this.#fields.keys;
  }

  /** Decides whether an append is new, a retry, or must be rejected, given the batches applied so far. */
  decide(append: ProducerBatch & { readonly key: KeyHash }): Verdict {
    const { producers, keys } = this.#fields;
    if (append.producer !== noProducer) return producers.decide(append);
    return keys.decide(append.key, append.digest);
  }

  /** Adds the next batch. `needsBody` tells which bodies are read; none is kept. */
  apply(header: BatchHeader, body: Buffer): void {
    const fields = this.#fields;
    assert(header.offset === fields.endOffset, 'a batch begins where the log ends');
    assert(header.term >= fields.lastTerm, 'terms do not go back in the log');
    assert(header.timeMs >= fields.lastTimeMs, 'time does not go back in the log');
    fields.producers.apply(header);
    fields.keys.apply(header);
    if (header.kind === 'fence') fields.token = tokenIn(body);
    if (header.kind === 'trim') fields.trim = laterTrim(fields.trim, trimIn(body));
    if (header.kind === 'archive') fields.archive = archiveIn(body);
    if (header.kind === 'space') fields.space = spaceIn(body);
    if (header.kind === 'role') this.#takeRole(roleIn(body));
    if (header.kind === 'logs') fields.catalogue = withRecords(fields.catalogue, body);
    if (header.kind === 'cursor') {
      fields.cursors = withCursor(fields.cursors, body);
      fields.holds = withHold(fields.holds, body);
    }
    if (header.term > fields.lastTerm) {
      fields.terms = [...fields.terms, { term: header.term, startOffset: header.offset }];
    }
    if (header.kind === 'membership') {
      const at = { offset: header.offset, end: batchEnd(header) };
      fields.memberships = [...fields.memberships, { ...membershipIn(body), ...at }];
    }
    fields.endOffset = batchEnd(header);
    fields.endChain = header.chain;
    fields.lastTerm = header.term;
    fields.lastTimeMs = header.timeMs;
    if (header.kind === 'data') fields.dataEnd = fields.endOffset;
    const movesPoint =
      fields.pointChain === null
        ? header.kind === 'noop' && header.sequence === pointsSequence
        : header.kind === 'data';
    if (!movesPoint) return;
    fields.pointEnd = fields.endOffset;
    fields.pointChain = header.chain;
  }

  #takeRole(role: Role): void {
    const fields = this.#fields;
    fields.role = role;
    fields.cursors = cursorsWith(role, fields.cursors);
    fields.holds = new Map([...fields.holds].filter(([name]) => fields.cursors.has(name)));
    // A copy of the default log has inherited it.
    if (role.holds === 'machines') fields.catalogue = [];
    else if (fields.dataEnd <= role.recordsEnd) fields.dataEnd = role.entriesEnd ?? fields.dataEnd;
  }

  clone(): LogState {
    const { producers, keys } = this.#fields;
    return new LogState({ ...this.#fields, producers: producers.clone(), keys: keys.clone() });
  }

  /**
   * A state at an earlier place, from which the batches since lead back to the cursors of the machines, the terms and the
   * memberships of this one. Fields that a batch replaces as a whole keep their present value.
   */
  rewoundTo({ offset, chain, timeMs }: Omit<Place, 'term'>, producers: Producers): LogState {
    const terms = this.terms.filter(({ startOffset }) => startOffset < offset);
    const cursors = [...this.cursors]
      .filter(([name]) => !isConsumerCursor(name))
      .map(([name, at]) => [name, isProtected(name) ? Math.min(at, offset) : at] as const);
    return new LogState({
      ...this.#fields,
      endOffset: offset,
      endChain: chain,
      lastTerm: terms.at(-1)?.term ?? 0,
      lastTimeMs: timeMs,
      dataEnd: Math.min(this.dataEnd, offset),
      pointEnd: 0,
      pointChain: null,
      terms,
      memberships: this.memberships.filter(({ end }) => end <= offset),
      role: null,
      catalogue: [],
      cursors: new Map(cursors),
      holds: new Map(),
      producers,
      keys: new AppendKeys(),
    });
  }

  /** Serializes the state as a base, without the terms of trimmed batches, which are never compared again. */
  toBase(): unknown {
    return this.#encoded(this.terms.slice(-1));
  }

  toJson(): unknown {
    return this.#encoded(this.terms);
  }

  #encoded(terms: readonly TermStart[]): unknown {
    const {
      token,
      memberships,
      trim,
      archive,
      space,
      role,
      catalogue,
      cursors,
      holds,
      producers,
      keys,
      pointEnd,
      pointChain,
      ...rest
    } = this.#fields;
    return {
      ...rest,
      token: token === null ? null : token.toString('hex'),
      trim: trim === null ? null : [trim.offset, trim.digest],
      terms: terms.map(({ term, startOffset }) => [term, startOffset]),
      memberships: memberships.map(membershipAtToJson),
      cursors: [...cursors],
      producers: producers.toJson(),
      keys: keys.toJson(),
      // Absent while unused, so that the digest of a base is the same as in earlier releases.
      ...(archive !== null && { archive: archiveToJson(archive) }),
      ...(catalogue.length > 0 && { catalogue }),
      ...(space !== null && { space }),
      ...(role !== null && { role }),
      ...(holds.size > 0 && { holds: holdsToJson(holds) }),
      ...(pointChain !== null && { pointEnd, pointChain }),
    };
  }

  /** Throws DATA_CORRUPT unless toJson wrote the value. */
  static fromJson(value: unknown): LogState {
    const fields = asFields(value, "the log's state");
    const count = (name: string) => asCount(fields[name], `the log's state: ${name}`);
    const text = (name: string) => asText(fields[name], `the log's state: ${name}`);
    const hasPoint = fields['pointChain'] !== undefined;
    return new LogState({
      endOffset: count('endOffset'),
      endChain: text('endChain'),
      lastTerm: count('lastTerm'),
      lastTimeMs: count('lastTimeMs'),
      dataEnd: count('dataEnd'),
      pointEnd: hasPoint ? count('pointEnd') : 0,
      pointChain: hasPoint ? text('pointChain') : null,
      token: fields['token'] === null ? null : ownedCopy(Buffer.from(text('token'), 'hex')),
      terms: asList(fields['terms'], "the log's terms").map(termStartFromJson),
      memberships: asList(fields['memberships'], "the log's memberships").map(membershipAtFromJson),
      trim: fields['trim'] === null ? null : trimFromJson(fields['trim']),
      archive: archiveFromJson(fields['archive'] ?? null),
      space: fields['space'] === undefined ? null : spaceFromJson(fields['space']),
      role: fields['role'] === undefined ? null : roleFromJson(fields['role']),
      catalogue: catalogueFromJson(fields['catalogue'] ?? []),
      cursors: cursorsFromJson(fields['cursors']),
      holds: holdsFromJson(fields['holds'] ?? []),
      producers: Producers.fromJson(fields['producers']),
      keys: AppendKeys.fromJson(fields['keys']),
    });
  }
}

function termStartFromJson(value: unknown): TermStart {
  const [term, startOffset] = asList(value, 'a term');
  return {
    term: asCount(term, "a term's number"),
    startOffset: asCount(startOffset, "a term's start"),
  };
}

/** Two trims may be ordered concurrently. The start of the log never moves back. */
function laterTrim(before: Trim | null, next: Trim): Trim {
  return before !== null && before.offset >= next.offset ? before : next;
}

/** The only entry of a `fence` batch; an empty one removes the token. */
function tokenIn(body: Buffer): Buffer | null {
  const entries = checkEntries(body);
  assert(entries.ok && entries.count === 1, 'a fence batch has one entry');
  assert(body.length <= entryLengthBytes + tokenBytesMax, 'a fencing token is short');
  return body.length === entryLengthBytes ? null : ownedCopy(body.subarray(entryLengthBytes));
}

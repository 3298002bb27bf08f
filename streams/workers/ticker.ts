/**
 * Appends the ticks of a schedule to its stream. Every instance runs one, and a conditional append lets one of them
 * succeed. tick-record.ts describes what they share.
 */
import { Backoff, sleep } from '../../common/call-scope.js';
import { assert } from '../../proto/errors.js';
import type { StreamService } from '../service/stream-service.js';
import type { GroupIdentity } from '../state/groups.js';
import { ticksPath } from '../state/groups.js';
import type { StreamEnd } from '../state/rejected.js';
import { hasCode, Rejected, unlessRemoved } from '../state/rejected.js';
import type { AppendCommand } from '../state/stream-command.js';
import { isJson, offsetToken, tailOf } from '../state/stream-record.js';
import type { Calendar } from './calendar.js';
import { findGroup } from './registry.js';
import type { Progress, TickRecord } from './tick-record.js';
import { hasAppended, readRecord, writeRecord } from './tick-record.js';

/** Timers do not count the time for which the host is suspended, so the wall clock is checked this often. */
const napMs = 10_000;

/** A calendar that lags another by this much has no instances. If one starts, it has missed nothing. */
const replacedMs = 60_000;

/** An instance with `missed: 'all'` reserves its next two ticks, and those within this time. */
const keepMs = 60_000;

/** How often the ticker checks whether a stream that it must replace has been drained. */
const drainPollMs = 1000;

/** All instances append as this producer. */
const producerId = 'loglog/ticker';

/** What an append is rejected with if another instance was faster. */
const conflicts = ['CONDITION_FAILED', 'STREAM_CONFLICT', 'EPOCH_FENCED'] as const;

const contentType = 'application/json';
const noBytes: Buffer = Buffer.alloc(0);

/** The progress after one more tick, or without one. */
interface Advance {
  readonly progress: Progress;
  readonly tickMs?: number | undefined;
}

export class Ticker {
  readonly #service: StreamService;
  readonly #group: GroupIdentity;
  readonly #path: string;
  readonly #calendar: Calendar;
  readonly #runsAll: boolean;
  /** As last seen. It outlasts the record, which is deleted when its stream is replaced. */
  #progress: Progress | undefined;

  constructor(service: StreamService, group: GroupIdentity, calendar: Calendar, runsAll: boolean) {
    this.#service = service;
    this.#group = group;
    this.#path = ticksPath(group.name);
    this.#calendar = calendar;
    this.#runsAll = runsAll;
  }

  /**
   * Creates the stream and records this calendar's progress in it. A new or changed calendar catches up only
   * from the first missed tick that it shares with its predecessor. If there is none, it starts now.
   */
  async prepare(): Promise<void> {
    await this.#create();
    for (;;) {
      const stream = await this.#current();
      if (!this.#isUsable(stream)) return;
      const record = readRecord(stream.sequence, this.#calendar);
      const progress = this.#ownProgress(record, stream.usedMs);
      if (await this.#write(stream, record, { progress })) return;
    }
  }

  /** Appends ticks until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal, report: (error: unknown) => void): Promise<void> {
    const backoff = new Backoff(this.#service.random);
    let failure: unknown;
    for (let beforeMs = 0; !signal.aborted;) {
      try {
        if (hasCode(failure, 'STREAM_NOT_FOUND')) {
          // The stream of a deleted schedule must not come back.
          await findGroup(this.#service, this.#group.name, this.#group.token);
          await this.#create();
        }
        const stream = await this.#current();
        const nextMs = await (this.#isUsable(stream)
          ? this.#appendDue(stream)
          : this.#replace(stream));
        failure = undefined;
        // The log's time stands still after the leader's clock was set back.
        if (stream.usedMs > beforeMs) backoff.reset();
        beforeMs = stream.usedMs;
        await this.#wait(Math.max(nextMs - stream.usedMs, backoff.next()), signal);
      } catch (error) {
        if (signal.aborted) return;
        if (failure === undefined && !hasCode(error, 'STREAM_NOT_FOUND')) report(error);
        failure = error;
        await sleep(this.#service.clock, backoff.next(), signal).catch(() => {});
      }
    }
  }

  /** The router admits writes to reserved paths. A stream with other settings is a conflict, and is replaced later. */
  async #create(): Promise<void> {
    const path = this.#path;
    const command = { op: 'create', path, contentType, isClosed: false } as const;
    try {
      await this.#service.router.perform('create', { path, command, bytes: noBytes });
    } catch (error) {
      const exists = error instanceof Rejected && error.reply.stream !== undefined;
      if (!exists) throw error;
    }
  }

  /** A stream that release 0.3.0 has stored may hold the writes of any client. */
  #isUsable({ isClosed, contentType: type, sequence }: StreamEnd): boolean {
    const isRecord = sequence === undefined || readRecord(sequence, this.#calendar) !== undefined;
    return !isClosed && isJson(type) && isRecord;
  }

  /** Deletes the stream when its ticks have run. Returns the time at which to look again. */
  async #replace(stream: StreamEnd): Promise<number> {
    const [service, path] = [this.#service, this.#path];
    this.#ownProgress(readRecord(stream.sequence, this.#calendar), stream.usedMs);
    const { pendingBytes } = await service.perform('groupLag', this.#group);
    if (pendingBytes > 0) return stream.usedMs + drainPollMs;
    // Another instance may have replaced it.
    if ((await service.perform('find', { path })).stream?.id === stream.id)
      await service.router.perform('remove', { path }).catch(unlessRemoved);
    return stream.usedMs;
  }

  /** Returns the time at which to look again. */
  async #appendDue(stream: StreamEnd): Promise<number> {
    const nowMs = stream.usedMs;
    const record = readRecord(stream.sequence, this.#calendar);
    const advance = this.#advance(this.#ownProgress(record, nowMs), record, nowMs);
    if (!(await this.#write(stream, record, advance))) return nowMs;
    const { untilMs } = advance.progress;
    return Math.min(this.#calendar.next(untilMs), this.#replacementMs(record, untilMs));
  }

  /** When another calendar will count as replaced, unless it advances. This one must then have advanced, even without a tick. */
  #replacementMs(record: TickRecord | undefined, afterMs: number): number {
    const times = (record?.progress ?? [])
      .filter(({ calendar }) => calendar !== this.#calendar)
      .map(({ calendar, untilMs }) => calendar.next(untilMs) + replacedMs + 1);
    return Math.min(...times.filter((timeMs) => timeMs > afterMs));
  }

  /** Combines the record with what this instance knows, and remembers the result. */
  #ownProgress(record: TickRecord | undefined, nowMs: number): Progress {
    const calendar = this.#calendar;
    const stored = record?.progress.find((each) => each.calendar === calendar);
    let own = this.#progress ?? this.#initialProgress(record, stored, nowMs);
    if (stored !== undefined) {
      const [older, newer] = stored.untilMs >= own.untilMs ? [own, stored] : [stored, own];
      own =
        older.keepUntilMs > newer.keepUntilMs
          ? { ...newer, keepUntilMs: older.keepUntilMs }
          : newer;
    } else if (record?.progress.length === 0 && record.timeMs > own.untilMs)
      // A record of release 0.3.0 does not say which of the earlier ticks were appended.
      own = { ...own, untilMs: record.timeMs };
    return (this.#progress = own);
  }

  #initialProgress(
    record: TickRecord | undefined,
    stored: Progress | undefined,
    nowMs: number,
  ): Progress {
    const calendar = this.#calendar;
    const startingAt = (timeMs: number): Progress => ({
      calendar,
      fromMs: timeMs,
      untilMs: timeMs,
      keepUntilMs: 0,
    });
    if (record === undefined) return startingAt(nowMs);
    // The stream may be left from a deleted schedule. A token begins with the time of the group's creation.
    const createdMs = Number.parseInt(this.#group.token, 10);
    const known = stored ?? (record.digest === calendar.digest && startingAt(record.timeMs));
    const dueMs = known === false ? -Infinity : calendar.next(known.untilMs);
    if (known !== false && record.progress.every(({ untilMs }) => untilMs <= dueMs + replacedMs))
      return known.untilMs < createdMs ? startingAt(createdMs) : known;
    const [last] = record.progress.toSorted((a, b) => b.untilMs - a.untilMs);
    const sharedMs =
      last && calendar.firstShared(last.calendar, Math.max(last.untilMs, createdMs), nowMs);
    return startingAt(sharedMs === undefined ? nowMs : sharedMs - 1);
  }

  #advance(own: Progress, record: TickRecord | undefined, nowMs: number): Advance {
    const calendar = this.#calendar;
    const nextMs = calendar.next(own.untilMs);
    if (nextMs > nowMs) {
      const replaces = this.#replacementMs(record, own.untilMs) <= nowMs;
      return { progress: replaces ? { ...own, untilMs: nowMs } : own };
    }
    // If a reserved tick is late, the instance that reserved it may be waiting out the same outage.
    const isKept = this.#runsAll || nextMs <= own.keepUntilMs;
    const latestMs = this.#runsAll ? nextMs : calendar.latest(nextMs, nowMs);
    const tickMs = isKept || this.#isAheadOfAnother(own, record) ? nextMs : latestMs;
    const progress = {
      calendar,
      fromMs: tickMs === nextMs ? own.fromMs : tickMs - 1,
      untilMs: tickMs,
      keepUntilMs: isKept ? Math.max(own.keepUntilMs, latestMs) : own.keepUntilMs,
    };
    const isAppended = record?.progress.some((each) => hasAppended(each, tickMs)) === true;
    return { progress, tickMs: isAppended ? undefined : tickMs };
  }

  /** A skip forgets which ticks were appended before it, and a calendar that has yet to pass those would repeat them. */
  #isAheadOfAnother({ untilMs }: Progress, record: TickRecord | undefined): boolean {
    return (record?.progress ?? []).some((other) => {
      const dueMs = other.calendar.next(other.untilMs);
      return other.calendar !== this.#calendar && dueMs <= untilMs && untilMs <= dueMs + replacedMs;
    });
  }

  /** Does nothing if the record is up to date. False if another instance has changed it since `stream` was read. */
  async #write(
    stream: StreamEnd,
    record: TickRecord | undefined,
    { progress: given, tickMs }: Advance,
  ): Promise<boolean> {
    const calendar = this.#calendar;
    const nowMs = stream.usedMs;
    const progress = this.#runsAll ? this.#reserved(given, nowMs) : given;
    const stored = record?.progress.find((each) => each.calendar === calendar);
    if (stored?.untilMs === progress.untilMs && stored.keepUntilMs === progress.keepUntilMs)
      return true;
    const sequence = writeRecord(
      Math.max(record === undefined ? progress.untilMs : record.timeMs + 1, tickMs ?? 0),
      progress,
      record?.progress.filter((each) => each !== stored) ?? [],
    );
    const bytes = tickMs === undefined ? noBytes : Buffer.from(JSON.stringify([new Date(tickMs)]));
    // `ifMatch` misses a change without a tick. An epoch admits one write per record, and none based on an older one.
    const epoch = record === undefined ? 0 : record.timeMs + 1;
    const producer = { id: producerId, epoch, sequence: 0 };
    const ifMatch = offsetToken(stream, tailOf(stream));
    try {
      const written = await this.#append({ sequence, ifMatch, producer }, bytes);
      if (written.sequence !== sequence) return false;
    } catch (error) {
      if (conflicts.some((code) => hasCode(error, code))) return false;
      throw error;
    }
    this.#progress = progress;
    return true;
  }

  /** The result changes at most once per tick, and once in `keepMs`. */
  #reserved(progress: Progress, nowMs: number): Progress {
    const calendar = this.#calendar;
    const nextMs = calendar.next(nowMs);
    const ticks =
      nextMs === Infinity ? [] : [nextMs, calendar.next(nextMs)].filter(Number.isFinite);
    const soonMs = (Math.ceil(nowMs / keepMs) + 1) * keepMs;
    return { ...progress, keepUntilMs: Math.max(progress.keepUntilMs, soonMs, ...ticks) };
  }

  /** An empty append returns the leader's time in `usedMs`, so this instance's clock decides nothing. */
  #current(): Promise<StreamEnd> {
    return this.#append({}, noBytes);
  }

  async #append(
    conditions: Pick<AppendCommand, 'sequence' | 'ifMatch' | 'producer'>,
    bytes: Buffer,
  ): Promise<StreamEnd> {
    const path = this.#path;
    const command = { op: 'append', path, contentType, closes: false, ...conditions } as const;
    const { stream } = await this.#service.router.perform('append', { path, command, bytes });
    assert(stream !== undefined, 'an accepted append returns its stream');
    return stream;
  }

  async #wait(delayMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#service;
    const [monotonicMs, wallMs] = [clock.monotonicMs(), clock.wallMs()];
    for (;;) {
      const leftMs = delayMs - Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs);
      if (leftMs <= 0) return;
      await sleep(clock, Math.ceil(Math.min(leftMs, napMs)), signal);
    }
  }
}

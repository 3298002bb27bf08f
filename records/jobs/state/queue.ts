/** One queue during one operation: its record, its jobs, and the index of each state. */
import type { Job } from './job-record.js';
import { copyOfJob, inlineDataLengthMax, recordBytesOf } from './job-record.js';
import type { Attachment, JobState } from '../../core/store-keys.js';
import { attachments, numberAt, prefixes, sections, sortable } from '../../core/store-keys.js';
import { keysMax, msMax, queuesMax } from '../../core/limits.js';
import { Refusal } from '../../core/refusal.js';
import type { Transaction } from '../../core/transaction.js';

export interface QueueRecord {
  /** Names its keys; 0 while the queue does not exist. */
  number: number;
  /** The last generated job ID. */
  jobId: number;
  /** The last number given to a job or a position. */
  sequence: number;
  /** The size of the event ring. */
  events: number;
  eventBytes: number;
  /** The current rate limit window; `untilMs` is in steady time. */
  window: { readonly count: number; readonly untilMs: number };
  /** BullMQ's queue metadata, which includes `paused`, `concurrency`, `max` and `duration`. */
  meta: Readonly<Record<string, string>>;
  /** From version 2 on: the size of the results that the ring keeps apart, and the last event that it has dropped. */
  eventResultBytes?: number;
  droppedEvent?: { readonly timeMs: number; readonly number: number };
}

/** The name of an event, followed by the names and values of its fields. */
export type QueueEvent = readonly string[];

const emptyRecord: Readonly<QueueRecord> = {
  number: 0,
  jobId: 0,
  sequence: 0,
  events: 0,
  eventBytes: 0,
  window: { count: 0, untilMs: 0 },
  meta: {},
};

/** The queues that one operation has used. Each queue and each job is loaded once, so all changes meet in one object. */
export class Queues {
  readonly transaction: Transaction;
  readonly used = new Map<string, Queue>();

  constructor(transaction: Transaction) {
    this.transaction = transaction;
  }

  /** A queue that does not exist is empty, and is created by its first change. */
  get(name: string): Queue {
    const queue = this.used.get(name) ?? new Queue(this, name);
    this.used.set(name, queue);
    return queue;
  }
}

export class Queue {
  readonly queues: Queues;
  readonly transaction: Transaction;
  /** With BullMQ's prefix, as in `bull:emails`. */
  readonly name: string;
  readonly events: QueueEvent[] = [];
  #record: Readonly<QueueRecord>;
  #changed: QueueRecord | undefined;
  #prefix: string;
  readonly #jobs = new Map<string, Job>();

  constructor(queues: Queues, name: string) {
    this.queues = queues;
    this.transaction = queues.transaction;
    this.name = name;
    this.#record = this.transaction.record<QueueRecord>(prefixes.queueByName + name) ?? emptyRecord;
    this.#prefix = prefixes.queue + sortable(this.#record.number);
  }

  get record(): Readonly<QueueRecord> {
    return this.#record;
  }

  /** The record, for modification. Creates the queue if necessary. */
  change(): QueueRecord {
    if (this.#changed !== undefined) return this.#changed;
    const { transaction } = this;
    const record = { ...this.#record };
    if (record.number === 0) {
      if (transaction.count(prefixes.queueByName) >= queuesMax)
        throw new Refusal(
          'limit',
          `there are ${queuesMax} queues, which is the limit; obliterate unused ones`,
        );
      record.number = transaction.root.queue + 1;
      transaction.root = { ...transaction.root, queue: record.number };
      this.#prefix = prefixes.queue + sortable(record.number);
    }
    transaction.putRecord(prefixes.queueByName + this.name, record, 300);
    transaction.topics.add(this.name);
    this.#record = this.#changed = record;
    return record;
  }

  get prefix(): string {
    return this.#prefix;
  }

  key(section: keyof typeof sections, rest = ''): string {
    return this.#prefix + sections[section] + rest;
  }

  /** Without `kind`, the prefix of all attachments of the job. */
  attachmentKey(job: Job, kind?: Attachment, rest = ''): string {
    const section = kind === undefined ? '' : attachments[kind];
    return this.key('attachment', sortable(job.number) + section + rest);
  }

  /** The name under which BullMQ refers to a job from other queues. */
  jobKey(id: string): string {
    return `${this.name}:${id}`;
  }

  /** A setting in the metadata that is a number; undefined if it is absent or is not one. */
  setting(field: string): number | undefined {
    const value = Number(this.#record.meta[field] ?? Number.NaN);
    return Number.isNaN(value) ? undefined : value;
  }

  get isPaused(): boolean {
    return this.#record.meta.paused !== undefined;
  }

  emit(...event: string[]): void {
    this.change();
    this.events.push(event);
  }

  /** Refuses an operation that would add keys beyond their limit. */
  checkCapacity(): void {
    if (this.transaction.keyCount < keysMax) return;
    throw new Refusal(
      'limit',
      `the job store has ${keysMax} keys, which is its limit; remove finished jobs with queue.clean(), and set removeOnComplete and removeOnFail`,
    );
  }

  /** Changes take effect with `save` or `place`. */
  find(id: string): Job | undefined {
    const loaded = this.#jobs.get(id);
    if (loaded !== undefined) return loaded;
    const stored = this.transaction.record<Job>(this.key('job', id));
    if (stored === undefined) return undefined;
    const job = copyOfJob(stored);
    this.#jobs.set(id, job);
    return job;
  }

  job(id: string): Job {
    const job = this.find(id);
    if (job === undefined) throw new Refusal('missingJob');
    return job;
  }

  /** The job of a key in the index of a state. */
  jobAt(indexKey: string): Job {
    return this.job(JSON.parse(this.transaction.text(indexKey) ?? '') as string);
  }

  first(state: JobState): Job | undefined {
    const key = this.transaction.nextKey(this.key(state));
    return key === undefined ? undefined : this.jobAt(key);
  }

  has(state: JobState): boolean {
    return this.transaction.nextKey(this.key(state)) !== undefined;
  }

  /** The lowest time or priority in the index of a state. */
  firstScore(state: JobState): number | undefined {
    const prefix = this.key(state);
    const key = this.transaction.nextKey(prefix);
    return key === undefined ? undefined : numberAt(key, prefix.length).value;
  }

  count(state: JobState): number {
    return this.transaction.count(this.key(state));
  }

  isLocked({ lock }: Job): boolean {
    return lock !== undefined && lock.untilMs > this.transaction.leaseTimeMs;
  }

  save(job: Job): void {
    this.#jobs.set(job.id, job);
    this.transaction.putRecord(this.key('job', job.id), job, recordBytesOf(job));
  }

  /** The caller saves the job. */
  setData(job: Job, data: string): void {
    const isInline = data.length <= inlineDataLengthMax;
    if (!isInline) this.transaction.putText(this.key('data', job.id), data);
    else if (job.dataLength !== undefined) this.transaction.delete(this.key('data', job.id));
    job.inlineData = isInline ? data : undefined;
    job.dataLength = isInline ? undefined : data.length;
  }

  /** Stores a value under an `attachmentKey`. It is removed with the job. */
  attach(job: Job, key: string, value: unknown): void {
    this.transaction.putText(key, JSON.stringify(value));
    if (job.hasAttachments) return;
    job.hasAttachments = true;
    this.save(job);
  }

  /** Moves a job to a state. The index is ordered by `score`, and the job is last or first among its equals. */
  place(job: Job, state: JobState, score = 0, isFirst = false): void {
    const sequence = (this.change().sequence += 1);
    this.#unindex(job);
    job.state = state;
    job.position =
      sortable(score) + (isFirst ? `-${sortable(msMax - sequence)}` : sortable(sequence));
    if (state !== 'active') job.lock = undefined;
    this.transaction.putText(this.key(state, job.position), JSON.stringify(job.id));
    this.save(job);
  }

  /** Makes a job available to workers. */
  enqueue(job: Job, isFirst = false): void {
    if (job.priority) this.place(job, 'prioritized', job.priority);
    else this.place(job, 'waiting', 0, isFirst);
  }

  /** Moves a job to `delayed`, and reports it. */
  delay(job: Job, fromMs: number, delayMs: number): void {
    job.delay = delayMs;
    this.place(job, 'delayed', fromMs + delayMs);
    this.emit('delayed', 'jobId', job.id, 'delay', String(fromMs + delayMs));
  }

  /** Deletes the record, the data and the index entry. See removal.ts for everything else. */
  erase(job: Job): void {
    this.change();
    this.#unindex(job);
    this.#jobs.delete(job.id);
    this.transaction.delete(this.key('job', job.id));
    if (job.dataLength !== undefined) this.transaction.delete(this.key('data', job.id));
    this.transaction.spend((job.dataLength ?? 0) + recordBytesOf(job));
  }

  #unindex({ state, position }: Job): void {
    if (position !== '') this.transaction.delete(this.key(state, position));
  }
}

/**
 * Which workers and event readers are running, for `queue.getWorkers()`. It is never written to the log: each process
 * reports to one host, which forgets it after a silence, and a query asks all hosts.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Attendance } from './protocol.js';

const heartbeatMs = 10_000;
const silenceMsMax = 3 * heartbeatMs;

/** Per host, in characters. Further processes are not listed. */
const attendanceLengthMax = 4 * 2 ** 20;

/** What a host knows. */
export class Attendees {
  readonly #clock: Clock;
  /** In the order of their last report. */
  readonly #processes = new Map<string, { attendance: Attendance; atMs: number; length: number }>();
  #length = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(attendance: Attendance): void {
    const known = this.#processes.get(attendance.process);
    if (known !== undefined && known.attendance.version > attendance.version) return;
    this.#forget(attendance.process);
    this.#expire();
    const { length } = JSON.stringify(attendance);
    if (this.#length + length > attendanceLengthMax) return;
    this.#length += length;
    this.#processes.set(attendance.process, {
      attendance,
      atMs: this.#clock.monotonicMs(),
      length,
    });
  }

  list(): Attendance[] {
    this.#expire();
    return [...this.#processes.values()].map(({ attendance }) => attendance);
  }

  #forget(id: string): void {
    this.#length -= this.#processes.get(id)?.length ?? 0;
    this.#processes.delete(id);
  }

  #expire(): void {
    for (const [id, { atMs }] of this.#processes) {
      if (this.#clock.monotonicMs() - atMs < silenceMsMax) return;
      this.#forget(id);
    }
  }
}

/** What a process reports. */
export class Presence {
  readonly #clock: Clock;
  readonly #id: string;
  readonly #announce: (attendance: Attendance) => Promise<unknown>;
  readonly #names = new Map<object, string>();
  #version = 0;
  #timer: Timer | undefined;
  #next: Promise<void> | undefined;

  constructor(clock: Clock, id: string, announce: (attendance: Attendance) => Promise<unknown>) {
    this.#clock = clock;
    this.#id = id;
    this.#announce = announce;
  }

  get attendance(): Attendance {
    return { process: this.#id, version: this.#version, names: [...this.#names.values()] };
  }

  /** Undefined removes the owner. Never rejects: the next heartbeat repeats the report. */
  async set(owner: object, name: string | undefined): Promise<void> {
    if (this.#names.get(owner) === name) return;
    if (name === undefined) this.#names.delete(owner);
    else this.#names.set(owner, name);
    this.#version += 1;
    await (this.#next ??= new Promise<void>((resolve) => this.#clock.soon(resolve)).then(
      this.#report,
    ));
  }

  /** For a new host, which would otherwise wait for the next heartbeat. */
  repeat(): void {
    if (this.#names.size > 0) void this.#report();
  }

  close(): void {
    this.#names.clear();
    this.#timer?.cancel();
  }

  readonly #report = async (): Promise<void> => {
    this.#next = undefined;
    this.#timer?.cancel();
    if (this.#names.size > 0)
      this.#timer = this.#clock.after(heartbeatMs, () => void this.#report());
    await this.#announce(this.attendance).catch(() => undefined);
  };
}

/** A process that has changed hosts is known to both for a while. */
export function namesIn(reports: readonly Attendance[]): string[] {
  const latest = new Map<string, Attendance>();
  for (const report of reports)
    if (report.version >= (latest.get(report.process)?.version ?? 0))
      latest.set(report.process, report);
  return [...latest.values()].flatMap(({ names }) => names);
}

/**
 * Tells the command line and the console which process holds or awaits a lock. The stored requests do not say that, so a
 * process lists the fences of its requests among its attendees (service/presence.ts). A short request is never listed.
 */
import type { RecordClient } from '../service/record-client.js';

/** A request is listed after one to two of these. */
export const listingDelayMs = 250;

/** Per process. The line must fit into a field. */
const listedFencesMax = 5000;

export interface LockProcess {
  readonly host: string;
  readonly pid: number;
  /** The file name of the main module. */
  readonly program: string;
}

export class LockPresence {
  readonly #client: RecordClient;
  readonly #identity: string;
  /** By fence, whether the request existed at the last report. */
  readonly #requests = new Map<number, boolean>();
  #isScheduled = false;

  constructor(client: RecordClient, { host, pid, program }: LockProcess) {
    this.#client = client;
    this.#identity = `addr=${host}:${pid} program=${program.replaceAll(/\s/g, '_')}`;
  }

  add(fence: number): void {
    this.#requests.set(fence, false);
    this.#reportSoon();
  }

  delete(fence: number): void {
    if (this.#requests.delete(fence)) this.#reportSoon();
  }

  #reportSoon(): void {
    const { clock, closing } = this.#client.caller;
    if (closing.aborted || this.#isScheduled) return;
    this.#isScheduled = true;
    clock.after(listingDelayMs, () => this.#report());
  }

  #report(): void {
    this.#isScheduled = false;
    if (this.#client.caller.closing.aborted) return;
    const fences: number[] = [];
    for (const [fence, isOld] of this.#requests) {
      if (isOld) fences.push(fence);
      else this.#reportSoon();
      this.#requests.set(fence, true);
    }
    // BullMQ reads the same lines as its list of clients, and skips one without a name.
    const line = `fences=${fences.slice(0, listedFencesMax).join()} ${this.#identity}`;
    void this.#client.presence.set(this, fences.length === 0 ? undefined : line);
  }
}

export function processesByFence(lines: readonly string[]): Map<number, LockProcess> {
  const processes = new Map<number, LockProcess>();
  for (const line of lines) {
    const [, fences, host = '', pid, program = ''] =
      /^fences=([\d,]+) addr=(\S*):(\d+) program=(\S*)$/.exec(line) ?? [];
    for (const fence of fences?.split(',') ?? [])
      processes.set(Number(fence), { host, pid: Number(pid), program });
  }
  return processes;
}

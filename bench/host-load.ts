/** What else uses the host: other processes, and the hypervisor's other guests. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

/** Idle clusters take about this much. */
const idleCoresMax = 0.3;

/** CPU time of the whole host since construction. */
export class HostLoad {
  readonly #start = ticks();

  get busyCores(): number {
    const { total, idle, steal } = this.#elapsed();
    return (cpus().length * (total - idle - steal)) / total;
  }

  get idleCores(): number {
    const { total, idle } = this.#elapsed();
    return (cpus().length * idle) / total;
  }

  /** The share of all CPU time that the hypervisor has withheld. */
  get stealShare(): number {
    const { total, steal } = this.#elapsed();
    return steal / total;
  }

  #elapsed(): Ticks {
    const [now, start] = [ticks(), this.#start];
    const total = Math.max(1, now.total - start.total);
    return { total, idle: now.idle - start.idle, steal: now.steal - start.steal };
  }
}

/** Resolves with false if the host is not idle for `forMs` within `timeoutMs`. */
export async function untilIdle(forMs: number, timeoutMs: number): Promise<boolean> {
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs;) {
    const load = new HostLoad();
    await sleep(forMs);
    if (load.busyCores <= idleCoresMax) return true;
  }
  return false;
}

interface Ticks {
  readonly total: number;
  readonly idle: number;
  readonly steal: number;
}

/** The first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq and steal. */
function ticks(): Ticks {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  const [, , , idle = 0, ioWait = 0, , , steal = 0] = fields;
  return { total: fields.reduce((sum, each) => sum + each, 0), idle: idle + ioWait, steal };
}

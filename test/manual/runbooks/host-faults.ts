/**
 * Faults of a host that a test cannot cause without privileges. This module is preloaded into a node
 * (`node --import`), and follows the JSON file that the variable HOST_FAULTS names.
 */
import dns from 'node:dns/promises';
import { existsSync, readFileSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

export interface HostFaults {
  /** The wall clock is ahead by this much. */
  readonly clockAheadMs?: number;
  /** Added to the monotonic clock, so that a test need not wait for a trend. */
  readonly elapsedMs?: number;
  /** Writes take 500 ms while this is the data directory. */
  readonly slowDirectory?: string;
  /** Every write fails with this code. */
  readonly writeError?: string;
  /** Looking up `localhost` fails with this code. */
  readonly dnsError?: string;
}

const file = process.env['HOST_FAULTS'] ?? '';
let text = '{}';
let faults: HostFaults = {};

function reload(): void {
  const current = existsSync(file) ? readFileSync(file, 'utf8') : text;
  if (current === text) return;
  text = current;
  faults = JSON.parse(text) as HostFaults;
  process.stderr.write(`${text}\n`);
}

reload();
setInterval(reload, 100).unref();

const wallMs = Date.now;
Date.now = () => wallMs() + (faults.clockAheadMs ?? 0);

const monotonicMs = performance.now.bind(performance);
performance.now = () => monotonicMs() + (faults.elapsedMs ?? 0);

const { lookup } = dns;
Object.assign(dns, {
  async lookup(host: string, ...rest: unknown[]): Promise<unknown> {
    const { dnsError: code } = faults;
    if (code !== undefined && host === 'localhost') throw systemError(code);
    return Reflect.apply(lookup, dns, [host, ...rest]);
  },
});

const sample = await open(process.execPath);
const handles = Object.getPrototypeOf(sample) as {
  writev: (...args: unknown[]) => Promise<unknown>;
};
await sample.close();
const { writev } = handles;
handles.writev = async function (this: FileHandle, ...args: unknown[]): Promise<unknown> {
  const { writeError, slowDirectory } = faults;
  if (writeError !== undefined) throw systemError(writeError);
  if (slowDirectory !== undefined && process.argv.includes(slowDirectory)) await sleep(500);
  return writev.apply(this, args);
};

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** The resources that processes use, from /proc. */
import { readFileSync, writeFileSync } from 'node:fs';

export interface Usage {
  readonly cpuMs: number;
  /** The sum of the peak resident sizes. */
  readonly peakBytes: number;
  /** Bytes that were sent to the storage layer. */
  readonly writtenBytes: number;
  /** Bytes between the caller and the node, in both directions. */
  readonly sentBytes: number;
}

/** The unit of /proc/PID/stat on Linux. */
const tickMs = 10;

function field(id: number, file: string, name: string): number {
  const text = readFileSync(`/proc/${id}/${file}`, 'utf8');
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(text)?.[1]);
}

/** Includes the children that have exited. */
function cpuMsOf(id: number): number {
  const afterName = readFileSync(`/proc/${id}/stat`, 'utf8').split(') ').at(-1) ?? '';
  return tickMs * sum(afterName.split(' ').slice(11, 15).map(Number));
}

export function residentBytes(id: number): { readonly now: number; readonly peak: number } {
  return { now: 1024 * field(id, 'status', 'VmRSS'), peak: 1024 * field(id, 'status', 'VmHWM') };
}

/** The resident memory without mapped files, which the kernel can evict when a process reaches its limit. */
export function anonymousBytes(id: number): number {
  return 1024 * field(id, 'status', 'RssAnon');
}

export function loopbackBytes(): number {
  return Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1]);
}

/** For a process whose only I/O is a Unix socket, which has no counter of its own. */
export function transferredBytes(id: number): number {
  return field(id, 'io', 'rchar') + field(id, 'io', 'wchar');
}

/** Starts to measure the processes. The result returns their usage since then. */
export function meter(ids: readonly number[], sentBytes: () => number): () => Usage {
  const read = (): Usage => ({
    cpuMs: sum(ids.map(cpuMsOf)),
    peakBytes: sum(ids.map((id) => residentBytes(id).peak)),
    writtenBytes: sum(ids.map((id) => field(id, 'io', 'write_bytes'))),
    sentBytes: sentBytes(),
  });
  // Resets the peak to the current resident size.
  for (const id of ids) writeFileSync(`/proc/${id}/clear_refs`, '5');
  const before = read();
  return () => {
    const after = read();
    return {
      cpuMs: after.cpuMs - before.cpuMs,
      peakBytes: after.peakBytes,
      writtenBytes: after.writtenBytes - before.writtenBytes,
      sentBytes: after.sentBytes - before.sentBytes,
    };
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

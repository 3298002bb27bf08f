/** The workloads of the comparisons with other logs. */

interface Named {
  readonly name: string;
  readonly entryBytes: number;
}

/** Each entry is acknowledged durably; so many are on their way at a time. */
export interface AppendWorkload extends Named {
  readonly kind: 'append';
  readonly inFlight: number;
}

/** As many entries as go through, in order; whoever is measured decides how many are on their way. */
export interface BulkWorkload extends Named {
  readonly kind: 'bulk';
}

/** A log of so many bytes of entries is read from its start, and every entry decoded. */
export interface ReadWorkload extends Named {
  readonly kind: 'read';
  readonly totalBytes: number;
}

/** Entries one at a time, and a reader on a node that does not lead which waits for each. */
export interface TailWorkload extends Named {
  readonly kind: 'tail';
  /** Instead of one reader, this many, which are spread over all nodes. */
  readonly readers?: number;
}

export type Workload = AppendWorkload | BulkWorkload | ReadWorkload | TailWorkload;

const kib = 2 ** 10;
const mib = 2 ** 20;

export const workloads: readonly Workload[] = [
  { name: '100B-1', kind: 'append', entryBytes: 100, inFlight: 1 },
  { name: '100B-256', kind: 'append', entryBytes: 100, inFlight: 256 },
  { name: '100B-bulk', kind: 'bulk', entryBytes: 100 },
  { name: '1KiB-256', kind: 'append', entryBytes: kib, inFlight: 256 },
  { name: '1KiB-bulk', kind: 'bulk', entryBytes: kib },
  { name: '16KiB-64', kind: 'append', entryBytes: 16 * kib, inFlight: 64 },
  { name: '1MiB', kind: 'append', entryBytes: mib, inFlight: 8 },
  { name: 'read-1KiB', kind: 'read', entryBytes: kib, totalBytes: 64 * mib },
  { name: 'tail', kind: 'tail', entryBytes: 100 },
];

/** Over HTTP, with one stream per connection. The tail reader uses SSE. */
export const streamWorkloads: readonly Workload[] = [
  { name: 'http-1', kind: 'append', entryBytes: 100, inFlight: 1 },
  { name: 'http-256', kind: 'append', entryBytes: 100, inFlight: 256 },
  { name: 'http-sse', kind: 'tail', entryBytes: 100 },
  { name: 'http-sse-1000', kind: 'tail', entryBytes: 100, readers: 1000 },
];

export function isWorkload(name: string): boolean {
  return [...workloads, ...streamWorkloads].some((one) => one.name === name);
}

/** Whether the figure of a workload is its median latency rather than its throughput. */
export function isLatency(name: string): boolean {
  return [...workloads, ...streamWorkloads].some((one) => one.name === name && one.kind === 'tail');
}

/** Describes a workload for readers who do not know its name. */
export function titleOf(name: string): string {
  const workload = [...workloads, ...streamWorkloads].find((one) => one.name === name);
  if (workload === undefined) throw new Error(`unknown workload ${name}`);
  const isHttp = streamWorkloads.includes(workload);
  const size = sizeOf(workload.entryBytes);
  switch (workload.kind) {
    case 'append':
      return `${isHttp ? 'HTTP, ' : ''}${size}, concurrency ${workload.inFlight}`;
    case 'bulk':
    case 'read':
      return `${size}, ${workload.kind}`;
    case 'tail':
      if (workload.readers !== undefined) return `HTTP, latency to ${workload.readers} SSE readers`;
      return isHttp ? 'HTTP, append-to-SSE latency' : 'Append-to-reader latency';
  }
}

function sizeOf(bytes: number): string {
  if (bytes >= mib) return `${bytes / mib} MiB`;
  return bytes >= kib ? `${bytes / kib} KiB` : `${bytes} B`;
}

import { readFile } from 'node:fs/promises';

/** The peak resident memory of a running process, as Linux reports it. */
export async function peakResidentBytes(processId: number | undefined): Promise<number> {
  const status = await readFile(`/proc/${processId}/status`, 'utf8');
  return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
}

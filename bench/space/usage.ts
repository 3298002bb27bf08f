/** Samples the disk use and resident memory of each node. */
import { readdirSync, readFileSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Application } from './nodes.js';

const intervalMs = 100;

/** Sizes are in bytes; those of files count allocated blocks. */
export interface Sample {
  readonly seconds: number;
  readonly writtenBytes: number;
  readonly directory: number;
  /** The part of the directory below `streams`. The remainder counts as the log. */
  readonly store: number;
  /** Includes deleted files that are still open. 0 without a volume. */
  readonly volume: number;
  /** 0 while the process is down. */
  readonly memory: number;
  /** The kernel's high-water mark, which also covers the time between samples. */
  readonly memoryPeak: number;
  /** Whether a file was created, written or removed since the previous sample. */
  readonly hasChanged: boolean;
}

export class Sampler {
  /** One series per node. */
  readonly series: Sample[][];
  readonly #startMs = performance.now();
  readonly #timer: NodeJS.Timeout;

  constructor(nodes: readonly Application[], hasVolumes: boolean, writtenBytes: () => number) {
    this.series = nodes.map(() => []);
    const listings: string[] = [];
    const sample = (): void => {
      for (const [i, node] of nodes.entries()) {
        const files = filesBelow(node.directory);
        const store = join(node.directory, 'streams');
        const listing = JSON.stringify(files);
        const { blocks, bfree, bsize } = statfsSync(node.volume);
        this.series[i]?.push({
          seconds: this.seconds,
          writtenBytes: writtenBytes(),
          directory: bytesOf(files),
          store: bytesOf(files.filter(({ path }) => path.startsWith(store))),
          volume: hasVolumes ? (blocks - bfree) * bsize : 0,
          ...memoryOf(node.pid),
          hasChanged: listing !== listings[i],
        });
        listings[i] = listing;
      }
    };
    sample();
    this.#timer = setInterval(sample, intervalMs);
  }

  get seconds(): number {
    return (performance.now() - this.#startMs) / 1000;
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

interface FileUsage {
  readonly path: string;
  readonly bytes: number;
  readonly modifiedMs: number;
}

function bytesOf(files: readonly FileUsage[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

function filesBelow(path: string): FileUsage[] {
  return (
    unlessGone(() => {
      const stats = statSync(path);
      const names = stats.isDirectory() ? readdirSync(path) : [];
      const own = { path, bytes: stats.blocks * 512, modifiedMs: stats.mtimeMs };
      return [own, ...names.flatMap((name) => filesBelow(join(path, name)))];
    }) ?? []
  );
}

function memoryOf(pid: number | undefined): Pick<Sample, 'memory' | 'memoryPeak'> {
  const status = pid && unlessGone(() => readFileSync(`/proc/${pid}/status`, 'utf8'));
  const field = (name: string): number =>
    1024 * Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status || '')?.[1] ?? 0);
  return { memory: field('VmRSS'), memoryPeak: field('VmHWM') };
}

/** Files and processes disappear while they are sampled. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

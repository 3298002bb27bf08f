/** Progress bars on stderr. */
import { Presets, SingleBar } from 'cli-progress';

/** A bar on stderr. Without a terminal there it does nothing. */
export interface Progress {
  update(done: number): void;
  stop(): void;
}

type Terminal = NodeJS.WritableStream & { readonly isTTY?: boolean };

const invisible: Progress = { update() {}, stop() {} };
const refreshMs = 200;

/** `totalBytes` is undefined for input of unknown length, which gets no bar. */
export function startProgress(
  label: string,
  totalBytes: number | undefined,
  stream: Terminal = process.stderr,
): Progress {
  if (!stream.isTTY || totalBytes === undefined) return invisible;
  const mebibytes = (bytes: number) => Math.floor(bytes / 2 ** 20);
  const total = mebibytes(totalBytes);
  const format = `${label} {bar} {percentage}% | {mebibytes} of ${total} MiB | {left}`;
  const bar = createBar(format, stream);
  const beginMs = performance.now();
  let doneBytes = 0;
  // The bar's own estimate is that of the last hundred updates, which may come in one millisecond.
  const shown = () => ({
    mebibytes: mebibytes(doneBytes),
    left: timeLeft(performance.now() - beginMs, doneBytes / totalBytes),
  });
  bar.start(totalBytes, 0, shown());
  const timer = setInterval(() => bar.update(doneBytes, shown()), refreshMs);
  return {
    update: (done) => void (doneBytes = done),
    stop() {
      clearInterval(timer);
      bar.stop();
    },
  };
}

/** Shows a bar from the first report of `work` until it ends. */
export async function withProgress<T>(
  label: string,
  work: (onProgress: (doneBytes: number, totalBytes: number) => void) => Promise<T>,
): Promise<T> {
  let progress: Progress | undefined;
  try {
    return await work((doneBytes, totalBytes) => {
      progress ??= startProgress(label, totalBytes);
      progress.update(doneBytes);
      if (doneBytes < totalBytes) return;
      // The work may print, or show another bar, before it ends.
      progress.stop();
      progress = invisible;
    });
  } finally {
    progress?.stop();
  }
}

function timeLeft(elapsedMs: number, share: number): string {
  const seconds = Math.ceil((elapsedMs / 1000) * (1 / share - 1));
  if (!Number.isFinite(seconds)) return 'starting';
  return seconds < 120 ? `${seconds} s left` : `${Math.round(seconds / 60)} min left`;
}

/** What is counted during a span of `performance.now()`. */
export interface Counted {
  readonly beginMs: number;
  /** Infinity if unknown. */
  readonly endMs: number;
  readonly entries: number;
  readonly bytes: number;
}

/** Shows throughput and elapsed time, refreshed until stopped. */
export function startRates(label: string, counted: Counted): Pick<Progress, 'stop'> {
  if (!process.stderr.isTTY) return invisible;
  const { beginMs, endMs } = counted;
  const elapsed = endMs === Infinity ? '' : ' {bar} {percentage}% |';
  const format = `${label}${elapsed} {entries} entries/s | {megabytes} MB/s`;
  const bar = createBar(format, process.stderr);
  const rates = () => {
    const seconds = Math.max(0.001, (performance.now() - beginMs) / 1000);
    const entries = Math.round(counted.entries / seconds).toLocaleString('en');
    return { entries, megabytes: (counted.bytes / seconds / 1e6).toFixed(1) };
  };
  bar.start(endMs === Infinity ? 1 : endMs - beginMs, 0, rates());
  const timer = setInterval(() => {
    bar.update(Math.max(0, Math.min(performance.now(), endMs) - beginMs), rates());
  }, refreshMs);
  return {
    stop: () => {
      clearInterval(timer);
      bar.stop();
    },
  };
}

function createBar(format: string, stream: Terminal): SingleBar {
  const options = { stream, format, clearOnComplete: true };
  return new SingleBar(options, Presets.shades_classic);
}

/** Pipes lines of 100 bytes into `loglog append` of each checkout. The three nodes are those of this checkout. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import { startLogLog } from '../loglog.js';
import type { Setup } from './parts.js';
import type { Costs } from './rounds.js';

const lineBytes = 100;
const chunk = Buffer.from(`${'x'.repeat(lineBytes - 1)}\n`.repeat(640));
const newline = 0x0a;

export async function pipe({ directory, checkouts, rounds, lines }: Setup): Promise<void> {
  const cluster = await startLogLog(directory);
  try {
    await rounds.run(checkouts, (checkout) => pipeInto(checkout, cluster.addresses, lines));
  } finally {
    await cluster.stop();
  }
}

async function pipeInto(
  checkout: string,
  addresses: readonly string[],
  lines: number,
): Promise<Costs> {
  const beganMs = performance.now();
  const args = [join(checkout, 'dist', 'cli', 'main.js'), 'append', '--cluster', addresses.join()];
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  const written = pipeline(chunksOf(lines), child.stdin, { end: false });
  // A command that fails also breaks the pipe, and its status says more.
  written.catch(() => {});
  let [offsets, peakBytes] = [0, 0];
  for await (const output of child.stdout as AsyncIterable<Buffer>) {
    for (let at = output.indexOf(newline); at !== -1; at = output.indexOf(newline, at + 1))
      offsets += 1;
    if (offsets < lines) continue;
    // The open input keeps the process alive until its memory has been read.
    peakBytes = await peakResidentBytes(child.pid);
    child.stdin.end();
  }
  const [status] = (await closed) as [number | null];
  if (status !== 0 || offsets !== lines)
    throw new Error(`append printed ${offsets} offsets, and ended with status ${status}`);
  return { 'pipe, ms': performance.now() - beganMs, 'pipe, peak MiB': peakBytes / 2 ** 20 };
}

function* chunksOf(lines: number): Generator<Buffer, void> {
  for (let left = lines * lineBytes; left > 0; left -= chunk.length) yield chunk.subarray(0, left);
}

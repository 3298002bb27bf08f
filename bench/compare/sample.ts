/**
 * Measures one row for one built checkout, and prints the figure as JSON. Each sample has its own
 * process, so that checkouts share neither a heap nor compiled code. The nodes and the client come
 * from the checkout, and the measuring loops from the working tree.
 *
 * Usage: sample.js CHECKOUT ROW SECONDS DIRECTORY
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Launcher from '../../cli/local-cluster.js';
import { tuneV8 } from '../../cli/v8.js';
import type * as Library from '../../index.js';
import { startLogLog } from '../loglog.js';
import { workloads } from '../workloads.js';
import { layers, measureLayer } from './layers.js';

const [checkout = '', row = '', seconds = '', directory = ''] = process.argv.slice(2);

function load(path: string): Promise<unknown> {
  return import(pathToFileURL(join(checkout, 'dist', path)).href);
}

async function measure(): Promise<number | null> {
  const library = (await load('index.js')) as typeof Library;
  const layer = layers[row];
  // Layers run with V8's defaults, as they do in an application.
  if (layer !== undefined) return measureLayer(layer, library, directory, Number(seconds));
  const workload = workloads.find(({ name }) => name === row);
  if (workload === undefined) throw new Error(`unknown row ${row}`);
  tuneV8();
  const { LocalCluster } = (await load('cli/local-cluster.js')) as typeof Launcher;
  const cluster = await startLogLog(directory, { LocalCluster, connect: library.connect });
  try {
    const measured = await cluster.measure(workload, Number(seconds));
    if (workload.kind === 'tail') return measured.latencyMs?.p50 ?? null;
    return measured.entries / measured.seconds;
  } finally {
    await cluster.stop();
  }
}

process.stdout.write(JSON.stringify(await measure()), () => process.exit());

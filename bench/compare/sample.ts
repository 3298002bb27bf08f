/**
 * Starts one row for one built checkout, and runs its load whenever the parent sends a duration. Each checkout has
 * its own process, so that they share neither a heap nor compiled code. The nodes and the client come from the
 * checkout, and the measuring loops from the working tree.
 *
 * Arguments: CHECKOUT ROW DIRECTORY
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Launcher from '../../cli/serve/local-cluster.js';
import { tuneV8 } from '../../cli/shared/v8.js';
import type * as Library from '../../index.js';
import { startLogLog } from '../loglog.js';
import { workloads } from '../workloads.js';
import type { Load } from './layers.js';
import { layers, startLayer } from './layers.js';
import { openedRows, startOpened } from './opened.js';

const [checkout = '', row = '', directory = ''] = process.argv.slice(2);

let stop = async (): Promise<void> => {};

function load(path: string): Promise<unknown> {
  return import(pathToFileURL(join(checkout, 'dist', path)).href);
}

async function start(): Promise<Load | null> {
  const library = (await load('index.js')) as typeof Library;
  if (openedRows.includes(row)) return startOpened(row, library, checkout, directory);
  const layer = layers[row];
  // Layers run with V8's defaults, as they do in an application.
  if (layer !== undefined) return startLayer(layer, library, directory);
  const workload = workloads.find(({ name }) => name === row);
  if (workload === undefined) throw new Error(`unknown row ${row}`);
  tuneV8();
  // Releases up to 0.3.0 have the launcher directly in cli/.
  const launcher = existsSync(join(checkout, 'dist', 'cli', 'serve')) ? 'cli/serve' : 'cli';
  const { LocalCluster } = (await load(`${launcher}/local-cluster.js`)) as typeof Launcher;
  const cluster = await startLogLog(directory, { LocalCluster, connect: library.connect });
  stop = () => cluster.stop();
  const prepared = await cluster.prepare(workload);
  return async (seconds) => {
    const measured = await prepared.turn(seconds);
    if (workload.kind === 'tail') return measured.latencyMs?.p50 ?? Number.NaN;
    return measured.entries / measured.seconds;
  };
}

process.once('disconnect', () => void stop().finally(() => process.exit()));
const run = await start();
process.on(
  'message',
  (seconds: number) => void run?.(seconds).then((figure) => process.send?.(figure)),
);
process.send?.(run !== null);

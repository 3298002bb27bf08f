/** A process of one cell. It takes its task as JSON in its argument, and prints the measured usage as JSON. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Readable } from 'node:stream';
import type * as Api from '../../index.js';
import { importFrom } from '../checkout.js';
import type { Context, Feature, Interface, RunCommand, SendRequest } from './feature.js';
import { features } from './features.js';
import { reducers } from './stream-features.js';
import type { Usage } from './usage.js';
import { loopbackBytes, meter, transferredBytes } from './usage.js';

export interface Task {
  /** An owner opens the data directory for attached processes, and runs until it is killed. */
  readonly role: 'own' | 'prepare' | 'measure';
  readonly feature: string;
  readonly interface: Interface;
  readonly size: number;
  readonly checkout: string;
  readonly directory: string;
  /** The process that runs the node, unless this one does. */
  readonly nodeProcessId?: number;
  /** The client address of a `loglog serve`, and the URL of its streams. */
  readonly server?: { readonly address: string; readonly url: string };
}

const task = JSON.parse(process.argv[2] ?? '') as Task;
const context: Context = {
  size: task.size,
  directory: task.directory,
  load: <Module>(specifier: string) => importFrom(task.checkout, specifier) as Promise<Module>,
};
const nodeIds = task.nodeProcessId === undefined ? [] : [task.nodeProcessId];

async function openLogLog(): Promise<Api.LogLog> {
  const { open } = await context.load<typeof Api>('@loglog/loglog');
  if (task.server !== undefined) return open({ cluster: task.server.address, reducers });
  return open({ directory: join(task.directory, 'data'), reducers });
}

async function measureLibrary({ library }: Feature): Promise<Usage> {
  const loglog = await openLogLog();
  const sentBytes = {
    attached: () => transferredBytes(process.pid),
    remote: loopbackBytes,
  }[task.interface as string];
  const usage = meter([process.pid, ...nodeIds], sentBytes ?? (() => 0));
  await library?.(loglog, context);
  return usage();
}

/** Makes a command report its peak resident size, in KiB, on descriptor 3. */
const reportPeak =
  "data:text/javascript,import { writeSync } from 'node:fs';" +
  "process.on('exit', () => writeSync(3, String(process.resourceUsage().maxRSS)))";

/** This process stands for the user's shell, so only its children count. */
async function measureCommands({ cli }: Feature): Promise<Usage> {
  const program = join(task.checkout, 'dist/cli/main.js');
  const env = { ...process.env, LOGLOG_CLUSTER: task.server?.address };
  let peakBytes = 0;
  const run: RunCommand = async (args, input) => {
    // A pipe cannot acknowledge, and earlier releases lack --exec.
    const output = args.includes('--cursor') ? 'ignore' : 'pipe';
    const child = spawn(process.execPath, ['--import', reportPeak, program, ...args], {
      env,
      stdio: ['pipe', output, 'pipe', 'pipe'],
    });
    child.stdin?.end(input);
    child.stdout?.resume();
    const outputs = Promise.all([text(child.stderr as Readable), text(child.stdio[3] as Readable)]);
    const [[status], [errors, peak]] = await Promise.all([once(child, 'close'), outputs]);
    if (status !== 0) throw new Error(errors);
    peakBytes = Math.max(peakBytes, 1024 * Number(peak));
  };
  const [all, node] = [meter([process.pid, ...nodeIds], loopbackBytes), meter(nodeIds, () => 0)];
  const before = process.cpuUsage();
  await cli?.(run, context);
  const { user, system } = process.cpuUsage(before);
  const usage = all();
  const cpuMs = usage.cpuMs - (user + system) / 1000;
  return { ...usage, cpuMs, peakBytes: node().peakBytes + peakBytes };
}

/** The HTTP client is not ours, so only the node counts. */
async function measureRequests({ http }: Feature): Promise<Usage> {
  const send: SendRequest = async (path, init) => {
    const response = await fetch(`${task.server?.url}/v1/stream/${path}`, init);
    const body = await response.text();
    if (!response.ok) throw new Error(`status ${response.status}: ${body}`);
    return response.headers;
  };
  const usage = meter(nodeIds, loopbackBytes);
  await http?.(send, context);
  return usage();
}

function measure(feature: Feature): Promise<Usage> {
  if (task.interface === 'cli') return measureCommands(feature);
  return task.interface === 'http' ? measureRequests(feature) : measureLibrary(feature);
}

const feature = features[task.feature];
if (feature === undefined) throw new Error(`unknown feature ${task.feature}`);
if (task.role === 'own') {
  await openLogLog();
  console.log('open');
  process.stdin.resume();
} else if (task.role === 'prepare') {
  const loglog = await openLogLog();
  // The first use of the keys and the streams starts their machines, which no feature should pay for.
  await loglog.keys.set('started', true);
  await loglog.streams.create('started');
  await feature.prepare?.(loglog, context);
  await loglog.close();
} else {
  console.log(JSON.stringify(await measure(feature)));
  process.exit();
}

/**
 * Runs inside a recipe, in place of the package's `open`, and causes one fault at a chosen call or job. That call or job is
 * held until the fault has had its effect, so the rest of the recipe runs after it on a host of any speed.
 */
import cluster from 'node:cluster';
import { appendFileSync, existsSync, renameSync } from 'node:fs';
import { Server } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { deferred } from '../../../common/call-scope.js';
import type { Client } from '../../../client/client.js';
import { areCallsCounted } from '../../../common/keep-alive.js';
import type { RoutedCall } from '../../../host/router.js';
import type { LogLog, open } from '../../../index.js';

export type Fault = 'owner killed' | 'owner stopped' | 'SIGTERM' | 'SIGTERM with a slow handler';

export interface Plan {
  readonly fault: Fault;
  /** The start of the first job, or the number of a call. Both count only while the file `armed` exists. */
  readonly moment: 'job' | number;
  readonly ownerPid: number | undefined;
  /** The recipe leaves a BullMQ worker open, whose timers keep the process alive, as on Redis. */
  readonly mustExit: boolean;
}

/** Longer than the 2 s after which earlier releases closed an instance. */
const handlerMs = 2500;
/** Long enough for a process that does not wait for its job to end first. */
const jobMs = 500;

const plan = JSON.parse(process.env['RECIPE_PLAN'] ?? '') as Plan;
const servers = new Set<Server>();
const handlerAwoke = deferred<void>();
let instance: LogLog | undefined;
let handlerWrite: Promise<unknown> | undefined;
let isClosed = false;

/** The recipe's own output is compared with the manual, so events go to a file. */
const note = (event: string): void => appendFileSync('events', `${event}\n`);

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** Returns undefined if there is nothing to do. Of the processes of a recipe, only one can rename the file. */
function causeFault(): Promise<unknown> | undefined {
  try {
    renameSync('armed', 'fired');
  } catch {
    return undefined;
  }
  const { fault, ownerPid, moment } = plan;
  if (ownerPid !== undefined && fault.startsWith('owner')) {
    process.kill(ownerPid, fault === 'owner killed' ? 'SIGKILL' : 'SIGTERM');
    return (async () => {
      while (isAlive(ownerPid)) await sleep(10);
    })();
  }
  process.kill(cluster.isWorker ? process.ppid : process.pid, 'SIGTERM');
  return fault === 'SIGTERM' ? sleep(moment === 'job' ? jobMs : 1) : handlerAwoke.promise;
}

async function slowHandler(): Promise<void> {
  // For node:cluster, this handler does what frameworks.md advises.
  for (const worker of Object.values(cluster.workers ?? {})) worker?.process.kill();
  await sleep(handlerMs);
  if (!isClosed) handlerWrite = instance?.keys.set('shutdown', true);
  // The write may be queued behind the held call.
  handlerAwoke.resolve();
  await handlerWrite;
  await Promise.all([...servers].map((server) => new Promise((done) => server.close(done))));
  cluster.worker?.disconnect();
  note('handler finished');
  if (plan.mustExit) await instance?.close().then(() => process.exit());
}

/** Makes the method's last argument, or with `isHandler` the method itself, a job. */
function watchJobs(target: object, method: string, isHandler = false): void {
  type Work = (this: unknown, ...args: unknown[]) => unknown;
  const asJob = (work: Work): Work =>
    async function (...args) {
      if (plan.moment === 'job') await causeFault();
      const result = await work.apply(this, args);
      note('job finished');
      return result;
    };
  const original = Reflect.get(target, method) as Work;
  const withJob: Work = function (...args) {
    return original.call(this, ...args.slice(0, -1), asJob(args.at(-1) as Work));
  };
  Reflect.set(target, method, isHandler ? asJob(original) : withJob);
}

/** Passes each request of the application through `watch`, except long polls and the requests of job workers. */
async function watchCalls(
  packageUrl: string,
  watch: (call: Promise<unknown>) => Promise<unknown>,
): Promise<void> {
  // The recipe uses the installed copy of the package.
  const prototypeOf = async (name: string, file: string): Promise<object> =>
    (await import(new URL(`dist/${file}.js`, packageUrl).href))[name].prototype as object;
  const router = await prototypeOf('Router', 'host/router');
  const endpoint = await prototypeOf('Endpoint', 'records/service/endpoint');
  const client = await prototypeOf('Client', 'client/client');
  const machine = await prototypeOf('Machine', 'machine/machine');
  const wrap = (target: object, method: string, isCall = (..._: unknown[]) => true): void => {
    const original = Reflect.get(target, method) as (...args: unknown[]) => Promise<unknown>;
    Reflect.set(target, method, function (this: Partial<Client>, ...args: unknown[]) {
      const call = original.apply(this, args);
      return areCallsCounted(this.environment) && isCall(...args) ? watch(call) : call;
    });
  };
  wrap(router, 'run', (call) => (call as RoutedCall<unknown>).isBackground !== true);
  wrap(endpoint, 'read');
  wrap(endpoint, 'write', (_command, _demand, timeoutMs) => timeoutMs !== Infinity);
  for (const method of ['append', 'fence', 'end', 'status']) wrap(client, method);
  for (const method of ['submit', 'barrier']) wrap(machine, method);
}

export function withFault(
  realOpen: typeof open,
  packageUrl: string,
  bullWorker?: { prototype: object },
): typeof open {
  note(`process ${process.pid}`);
  // A sandboxed processor is no application: it gets neither the fault nor the handler.
  if (process.send !== undefined && !cluster.isWorker) return realOpen;
  if (bullWorker !== undefined) watchJobs(bullWorker.prototype, 'callProcessJob', true);
  if (plan.fault === 'SIGTERM with a slow handler')
    process.once('SIGTERM', () => void slowHandler());
  return async (options) => {
    const opened = await realOpen(options);
    if (instance !== undefined) return opened;
    instance = opened;
    // The prototype also serves the clients of named logs.
    watchJobs(Object.getPrototypeOf(opened.client), 'consume');
    watchJobs(opened.streams, 'consume');
    watchJobs(opened.locks, 'request');
    let calls = 0;
    if (plan.moment !== 'job')
      await watchCalls(packageUrl, (call) => {
        const effect = existsSync('armed') && ++calls === plan.moment ? causeFault() : undefined;
        return effect === undefined ? call : Promise.allSettled([call, effect]).then(() => call);
      });
    const { close } = opened;
    // A script with fewer calls than the plan's number gets the fault as it closes.
    const closeWithFault = async (): Promise<void> => {
      isClosed = true;
      await handlerWrite;
      await Promise.all([causeFault(), close()]);
    };
    return Object.assign(opened, { close: closeWithFault });
  };
}

const listen = Reflect.get(Server.prototype, 'listen') as (...args: unknown[]) => Server;
Reflect.set(Server.prototype, 'listen', function (this: Server, ...args: unknown[]) {
  // A server on a port of the system's choice is closed by its script.
  if (args[0] !== 0) servers.add(this);
  // The recipe for Socket.IO names a fixed port on all interfaces.
  if (args[0] === 3000) args.splice(0, 1, Number(process.env['PORT']), '127.0.0.1');
  return listen.apply(this, args);
});

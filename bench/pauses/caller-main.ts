/** A process on a host of the benchmark. It runs the commands that its parent sends. */
import { ok } from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { LogLog } from '../../index.js';
import type { Caller, CallerPlan, Leader, Load } from './caller.js';
import { etcdCaller } from './etcd-caller.js';
import { jetstreamCaller } from './jetstream-caller.js';
import { loglogCaller, openLogLog } from './loglog-caller.js';
import type { Measurement } from './meter.js';
import { Meter } from './meter.js';
import type { StepName } from './transfer-steps.js';
import { steps } from './transfer-steps.js';

export interface Commands {
  open(): Promise<void>;
  start(load: Load): Promise<void>;
  leader(): Promise<Leader>;
  take(): Measurement;
  /** Writes this many bytes ten times a second, whether or not the earlier writes have completed. */
  fill(bytes: number): void;
  step(name: StepName, bytes: number): Promise<void>;
  serveTcp(bytes: number): Promise<void>;
  downloadTcp(host: string): Promise<void>;
}

const tcpPort = 7700;

const plan = JSON.parse(process.argv[2] ?? '') as CallerPlan;
const meter = new Meter();
let caller: Caller;
let loglog: LogLog | undefined;

const commands: Commands = {
  async open() {
    if (plan.system === 'loglog') caller = loglogCaller((loglog = await openLogLog(plan)), plan);
    else caller = await (plan.system === 'etcd' ? etcdCaller : jetstreamCaller)(plan);
  },
  start: (load) => caller.start(meter, load),
  leader: () => caller.leader(),
  take: () => meter.take(),
  fill(bytes) {
    setInterval(() => void caller.fill(randomBytes(bytes)).then(undefined, () => undefined), 100);
  },
  async step(name, bytes) {
    ok(loglog);
    await steps[name](loglog, bytes, plan);
  },
  async serveTcp(bytes) {
    await once(
      createServer((socket) => socket.end(randomBytes(bytes))).listen(tcpPort),
      'listening',
    );
  },
  async downloadTcp(host) {
    await once(connect(tcpPort, host).resume(), 'end');
  },
};

process.on('message', ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  void (async () => (commands[name] as (...args: unknown[]) => unknown)(...args))().then(
    (result) => process.send?.({ result }),
    (error: unknown) => process.send?.({ error: String(error) }),
  );
});
process.on('disconnect', () => process.exit(1));
// Some clients reject promises of their own when a server fails.
process.on('unhandledRejection', (error) => meter.fail(error));

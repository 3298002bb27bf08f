/** A process of the test: a member with an embedded node, the application, or the oracle. It runs its parent's commands. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { importFrom } from '../../../bench/checkout.js';
import type * as Package from '../../../index.js';
import type { CertificateFiles } from '../../support/certificates.js';
import { Gateway } from './gateway.js';

export interface HostPlan {
  readonly checkout: string;
  readonly tls: CertificateFiles;
  /** Host names by node id. */
  readonly names: Readonly<Record<string, string>>;
}

export type Commands = typeof commands;

const { checkout, tls, names } = JSON.parse(process.argv[2] ?? '') as HostPlan;
const { connect, open } = (await importFrom(checkout, '@loglog/loglog')) as typeof Package;
const cluster = Object.values(names).map((name) => `${name}:7600`);
const gateways = [new Gateway(17_600), new Gateway(17_601)];
/** Calls that a running client must complete whenever a new one can. */
const checks = new Map<string, () => Promise<unknown>>();
let finish: () => Promise<number> = async () => 0;

/** Appends numbers without pause, and follows them. Any failure, duplicate or gap ends the process. */
function keepBusy(log: Package.Client): () => Promise<number> {
  let [sent, read] = [0, 0];
  const sender = setInterval(() => void log.append(`busy ${(sent += 1)}`), 100);
  void (async () => {
    for await (const { data } of log.read({ follow: true }))
      if (data.includes('busy ')) assert.equal(String(data), `busy ${(read += 1)}`);
  })();
  const caughtUp = async (count: number): Promise<number> => {
    for (;;) {
      if (read >= count) return read;
      await sleep(20);
    }
  };
  checks.set('busy append and follow', () => caughtUp(sent + 1));
  return () => {
    clearInterval(sender);
    return caughtUp(sent);
  };
}

const commands = {
  async runMember(id: string, directory: string) {
    await Promise.all(gateways.map((gateway, i) => gateway.listen(7600 + i, '0.0.0.0')));
    const peers = Object.entries(names).map(([each, name]) => [each, `${name}:7601`] as const);
    const { keys } = await open({
      id,
      directory,
      tls,
      listen: '127.0.0.1:17600',
      peerListen: '127.0.0.1:17601',
      advertise: `${names[id]}:7600`,
      peers: Object.fromEntries(peers),
    });
    checks.set(`member ${id}`, () => keys.set(id, 1));
  },
  async runApplication() {
    const client = () => connect(cluster, { tls });
    const [busy, plain, keyed] = await Promise.all([client(), client(), client()]);
    const loglog = await open({ cluster, tls });
    await busy.logs.create('events');
    const stop = keepBusy(busy.log('events'));
    let count = 0;
    checks.set('idle append', () => plain.append('idle'));
    checks.set('idle keyed append', () => keyed.append('idle', { key: `idle/${count}` }));
    checks.set('idle increment', async () =>
      assert.equal((await loglog.keys.increment('count')).value, (count += 1)),
    );
    finish = async () => {
      const entries = await stop();
      await Promise.all([busy, plain, keyed, loglog].map((each) => each.close()));
      return entries;
    };
  },
  /** Resolves when a new client has written to both logs. */
  async awaitNewClient() {
    const limits = { timeoutMs: 2500 };
    for (let isDone = false; !isDone;) {
      const client = await connect(cluster, { tls, ...limits }).catch(() => undefined);
      if (client === undefined) continue;
      const appends = [client, client.log('events')].map((log) => log.append('new', limits));
      isDone = (await Promise.allSettled(appends)).every(({ status }) => status === 'fulfilled');
      await client.close({ timeoutMs: 0 });
    }
  },
  /** Returns the checks that exceed the limit. It counts ticks, so a busy test host does not use it up. */
  async lateChecks(limitMs: number) {
    const late = new Set(checks.keys());
    for (const [name, check] of checks) void check().then(() => late.delete(name));
    for (let ms = 0; ms < limitMs && late.size > 0; ms += 50) await sleep(50);
    return [...late];
  },
  async leader(transferTo?: string) {
    await using client = await connect(cluster, { tls });
    if (transferTo !== undefined) await client.transfer(transferTo).catch(() => undefined);
    return (await client.status()).leader;
  },
  stall(roundTrip: number, portCount: number) {
    for (const gateway of gateways.slice(0, portCount)) {
      gateway.stallsAt = roundTrip;
      gateway.cut();
    }
  },
  endStall() {
    for (const gateway of gateways) gateway.stallsAt = Infinity;
  },
  callerPorts: () => gateways.map(({ callerPorts }) => callerPorts),
  /** Closes the clients, and returns the number of entries that were appended and read. */
  finish: () => finish(),
};

process.on('message', ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  const result = (commands[name] as (...args: unknown[]) => unknown)(...args);
  void Promise.resolve(result).then((value) => process.send?.({ value }));
});
// Like an application with a shutdown hook, it ends its own work and lets the event loop run empty.
process.on('SIGTERM', () => process.disconnect());

/** Writes facts to every machine, remembers which must survive, and checks the replicas against them. */
import assert from 'node:assert/strict';
import type { Timer } from '../../../common/clock.js';
import type { KeyValueStore } from '../../../machine/store/key-value-store.js';
import type { MachineName, Site } from './site.js';
import { machineNames } from './site.js';

export type LogName = '_machines' | 'orders';

export interface Fact {
  readonly text: string;
  readonly machine: MachineName;
  /** Its command ends at or before this offset. */
  readonly end: number;
  readonly ackedMs: number;
}

const logOf = (machine: MachineName): LogName => (machine === 'orders' ? 'orders' : '_machines');

export function contentOf(store: KeyValueStore): string {
  return JSON.stringify([...store.entries()]);
}

export class Facts {
  /** Acknowledged, and not given up by any procedure. */
  promised: Fact[] = [];
  readonly #site: Site;
  #count = 0;
  /** A late acknowledgement may belong to the history before a disaster. */
  readonly #epochs = { _machines: 0, orders: 0 };
  #timer: Timer | undefined;

  constructor(site: Site) {
    this.#site = site;
  }

  start(): void {
    this.#timer ??= this.#site.cluster.clock.after(0, () => this.#writeNext());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Call when the log has stopped: the procedure keeps only these of its facts. */
  keepOnly(log: LogName, isKept: (fact: Fact) => boolean): void {
    this.promised = this.promised.filter((fact) => logOf(fact.machine) !== log || isKept(fact));
    this.#epochs[log] += 1;
    // Until the procedure is complete, a write may reach either history.
    this.stop();
  }

  /** Writes garbage to the log until it has been reclaimed past its present end. */
  async churn(log: LogName): Promise<void> {
    const site = this.#site;
    const client = site.admin.log(log);
    const { end } = await site.run(client.end());
    const isReclaimed = async () => {
      const { nodes } = await client.status({ timeoutMs: 100 });
      return nodes.some(
        (node) =>
          node.reachable && Math.max(node.firstOffset, node.archive?.localOffset ?? 0) > end,
      );
    };
    for (const endMs = site.nowMs + 120_000; !(await site.run(isReclaimed()));) {
      assert.ok(site.nowMs < endMs, `the ${log} log is reclaimed`);
      const replica = site.replicasOf(log === '_machines' ? 'ledger' : 'orders')[0];
      for (let i = 0; i < 4; i += 1) replica?.write(' '.repeat(60_000)).catch(() => undefined);
      await site.pass(site.nowMs < endMs - 119_400 ? 100 : 700);
    }
  }

  /** Every open replica has every promised fact, and those of one machine are equal. */
  async check(): Promise<void> {
    const site = this.#site;
    for (const name of machineNames) {
      const replicas = () => site.replicasOf(name);
      const passed = replicas().map(async ({ machine }) => (await machine()).barrier());
      await site.run(Promise.all(passed));
      const isLevel = () => new Set(replicas().map(({ store }) => store().applied)).size <= 1;
      await site.cluster.until(`the replicas of ${name}`, isLevel);
      const contents = replicas().map(({ store }) => contentOf(store()));
      for (const content of contents) {
        const lost = this.promised.filter(
          ({ machine, text }) => machine === name && !content.includes(text),
        );
        assert.deepEqual(lost, [], `${name} has every promised fact`);
      }
      assert.ok(new Set(contents).size <= 1, `the replicas of ${name} are equal`);
    }
  }

  #writeNext(): void {
    const site = this.#site;
    this.#timer = site.cluster.clock.after(site.dice.below(80), () => this.#writeNext());
    const machine = site.dice.pick(machineNames);
    const replicas = site.replicasOf(machine);
    if (replicas.length === 0) return;
    const text = `fact-${(this.#count += 1)}-`;
    const epoch = this.#epochs[logOf(machine)];
    const { write, store } = site.dice.pick(replicas);
    const acknowledged = () => {
      if (epoch !== this.#epochs[logOf(machine)]) return;
      this.promised.push({ text, machine, end: store().applied || Infinity, ackedMs: site.nowMs });
    };
    write(text).then(acknowledged, () => undefined);
  }
}

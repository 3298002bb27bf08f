/** Writes to stopped nodes what a release before 0.13.0 wrote: the records of machines between entries. */
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { CommandCodec } from '../../../machine/command.js';
import type { Command } from '../../../machine/machine-options.js';
import { snapshotOf } from '../../../machine/snapshots/detached-snapshot.js';
import type { Batch, BatchKind, ProducerId } from '../../../proto/batch.js';
import { buildBatch } from '../../../proto/batch.js';
import { encodeEntries } from '../../../proto/entries.js';
import { headerBytes } from '../../../proto/limits.js';
import { tombstoneOf, tombstoneOffset } from '../../../proto/protective-cursors.js';
import { HardState } from '../../../server/identity/hard-state.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { cursorBody } from '../../../server/log/cursors.js';
import type { LogState } from '../../../server/log/log-state.js';
import { producerIdOf } from '../../../server/log/producers.js';
import { OfflineLog } from '../../../server/offline/offline-log.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import type { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const session = Buffer.alloc(8, 1);

/** Remembers each command with its offset and time, from which real machines derive versions and fences. */
export function ledger({ command, offset, time, store }: Command): number {
  const line = `${command.toString().trimEnd()} at ${offset}, ${time.getTime()}`;
  const lines = [...((store.get('lines') ?? []) as string[]), line];
  store.set('lines', lines);
  return lines.length;
}

export class MixedLog {
  /** The application's entries, as `offset text`. */
  readonly entries: string[] = [];
  /** By machine, what `ledger` has recorded. */
  readonly lines = new Map<string, string[]>();
  /** Set it to leave a checkpoint at the end, as a clean stop does. A start then reads only the last segment. */
  isCheckpointed = false;
  readonly #batches: Batch[] = [];
  readonly #state: LogState;
  #session: { readonly producer: ProducerId; readonly epoch: number; sequence: number } | undefined;

  private constructor(state: LogState) {
    this.#state = state;
  }

  /** All replicas must have the same log. */
  static async write(
    cluster: SimulatedCluster,
    directory: string,
    fill: (log: MixedLog) => Promise<void> | void,
  ): Promise<MixedLog> {
    let mixed: MixedLog | undefined;
    for (const node of cluster.founders) {
      const { disk, diskDelayMs } = node;
      node.diskDelayMs = null;
      const identity = await loadIdentity(disk, directory);
      if (identity === undefined) throw new Error(`${node.id} has no ${directory}`);
      const log = await OfflineLog.open({ disk, clock: cluster.clock }, directory, identity);
      if (mixed === undefined) {
        mixed = new MixedLog(log.store.tip.clone());
        if (mixed.end === 0) mixed.#add('noop', Buffer.alloc(0));
        await fill(mixed);
      }
      await log.start();
      await log.append(mixed.#batches);
      if (mixed.isCheckpointed) log.store.commit(mixed.end);
      await log.close();
      const hardState = await HardState.open(disk, directory);
      if (hardState.term === 0) await hardState.save(1, null, hardState.admitted);
      await hardState.close();
      node.diskDelayMs = diskDelayMs;
    }
    if (mixed === undefined) throw new Error('the cluster has nodes');
    return mixed;
  }

  get end(): number {
    return this.#state.endOffset;
  }

  get point(): { end: number; chain: string } {
    return { end: this.end, chain: this.#state.endChain };
  }

  /** All further data batches belong to this producer. */
  openProducer(name?: string): void {
    const producer = producerIdOf({ session: 1, ...(name !== undefined && { producer: name }) });
    this.#session = { producer, epoch: this.end, sequence: 0 };
    this.#add('open', encodeEntries(name === undefined ? [] : [Buffer.from(name)]));
  }

  entry(text: string, bytes = 0): void {
    this.entries.push(`${this.end + headerBytes} ${text}`);
    this.#add('data', encodeEntries([Buffer.from(text.padEnd(bytes))]));
  }

  cursor(name: string, offset: number): void {
    this.#add('cursor', cursorBody(name, offset));
  }

  removeCursor(name: string): void {
    this.cursor(tombstoneOf(name), tombstoneOffset);
    this.#add('cursor', cursorBody(name, undefined));
  }

  /** A machine saves its cursor before its first command. */
  command(machine: string, text: string, bytes = 0): void {
    if (!this.lines.has(machine)) this.cursor(`machine/${machine}`, this.end);
    const offset = this.end + headerBytes;
    this.record(machine, text.padEnd(bytes));
    const line = `${text} at ${offset}, ${this.#state.lastTimeMs}`;
    this.lines.set(machine, [...(this.lines.get(machine) ?? []), line]);
  }

  /** Without the cursor, as an import leaves it. */
  record(machine: string, text: string): void {
    const sent = { kind: 'command', session, number: 1, data: Buffer.from(text) } as const;
    this.#add('data', encodeEntries([new CommandCodec(machine).encode(sent)]));
  }

  async snapshot(machine: string): Promise<void> {
    const store = await KeyValueStore.open(null);
    store.transact(() => store.state.set('lines', this.lines.get(machine) ?? []));
    const offset = this.end + headerBytes;
    for (const entry of snapshotOf(machine, store, offset))
      this.#add('data', encodeEntries([entry]));
    this.cursor(`machine/${machine}`, offset);
  }

  #add(kind: BatchKind, body: Buffer): void {
    const { endOffset: offset, endChain, lastTerm, lastTimeMs } = this.#state;
    const place = { offset, term: Math.max(1, lastTerm), timeMs: lastTimeMs + 1 };
    const own = kind === 'data' || kind === 'open' ? this.#session : undefined;
    const origin = own && {
      producer: own.producer,
      epoch: own.epoch,
      sequence: (own.sequence += 1),
    };
    const batch = buildBatch({ ...ownProposal(kind, body), ...origin, ...place }, body, endChain);
    this.#state.apply(batch.header, body);
    this.#batches.push(batch);
  }
}

/**
 * Sees what every replica does with each command, and what its submitter is told. All replicas must do the same, and to
 * everybody outside it must look as if one machine had done each command once, between question and answer.
 */
import type { CachedValue, DecodedJson } from '../machine/store/decoded-values.js';
import { encoded } from '../machine/store/decoded-values.js';
import type { Entries, KeyValues, RawKeyValues } from '../machine/store/key-values.js';
import type { Value } from '../machine/store/store-values.js';
import { rawOf } from '../machine/store/key-values.js';
import type { MachineOptions, VersionedCommand } from '../machine/machine-options.js';

/** Before each command: which one it is, since two may have the same bytes. */
const numberBytes = 6;

export interface Submission {
  readonly number: number;
  readonly bytes: Buffer;
  /** What had been answered when it was submitted. */
  readonly answeredEnd: number;
}

/** What a command has done; the values are JSON. */
interface Effect {
  readonly number: number;
  readonly result: string;
  readonly changes: string;
}

export class Witness {
  readonly #check: ((store: KeyValues) => void) | undefined;
  /** By the offset of the command. */
  readonly #effects = new Map<number, Effect>();
  /** Where each submission was applied. */
  readonly #offsets = new Map<number, number>();
  #submitted = 0;
  #answeredEnd = 0;
  #failure: Error | null = null;

  constructor(check?: (store: KeyValues) => void) {
    this.#check = check;
  }

  /** Every command whose result somebody knows is before this offset. */
  get answeredEnd(): number {
    return this.#answeredEnd;
  }

  fail(reason: unknown): void {
    this.#failure ??= reason instanceof Error ? reason : new Error(String(reason));
  }

  /** Throws what has been found. */
  check(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  submit(command: string | Uint8Array): Submission {
    this.#submitted += 1;
    const number = this.#submitted;
    const head = Buffer.alloc(numberBytes);
    head.writeUIntLE(number, 0, numberBytes);
    const bytes = Buffer.concat([head, Buffer.from(command)]);
    return { number, bytes, answeredEnd: this.#answeredEnd };
  }

  answer({ number, bytes, answeredEnd }: Submission, result: unknown): void {
    const what = textOf(bytes.subarray(numberBytes));
    const offset = this.#offsets.get(number);
    if (offset === undefined)
      return this.fail(`a command has a result, and was not applied: ${what}`);
    if (this.#effects.get(offset)?.result !== jsonOf(result))
      this.fail(`a command has the result of another: ${what}`);
    if (offset < answeredEnd)
      this.fail(`a command was put before one that had a result when it was submitted: ${what}`);
    this.#answeredEnd = Math.max(this.#answeredEnd, offset + 1);
  }

  /** After a barrier that began when `answeredEnd` was this. */
  read(answeredEnd: number, applied: number): void {
    if (applied < answeredEnd) this.fail('a read after a barrier misses a command');
  }

  /** The history differs from this offset on: commands are lost, or were ordered differently by a deposed leader. */
  rewind(end: number): void {
    for (const [offset, { number }] of this.#effects) {
      if (offset < end) continue;
      this.#effects.delete(offset);
      this.#offsets.delete(number);
    }
    this.#answeredEnd = Math.min(this.#answeredEnd, end);
  }

  /** Throws if the states differ. */
  compare(states: readonly (readonly [string, Value][])[]): void {
    const [first = '', ...others] = states.map((state) => JSON.stringify(state));
    if (others.some((other) => other !== first))
      throw new Error('the replicas end in different states');
  }

  /** The same machine, watched. */
  watch<Result>(options: MachineOptions<Result>): MachineOptions<Result> {
    return { ...options, apply: (command) => this.#apply(options, command) };
  }

  #apply<Result>({ apply }: MachineOptions<Result>, sent: VersionedCommand): Result {
    const { offset, store } = sent;
    const number = sent.command.readUIntLE(0, numberBytes);
    const command = sent.command.subarray(numberBytes);
    const changes: unknown[] = [];
    const result = apply({ ...sent, command, store: new WatchedStore(store, changes) });
    const effect = { number, result: jsonOf(result), changes: jsonOf(changes) };
    this.#compare(offset, command, effect);
    try {
      this.#check?.(store);
    } catch (error) {
      this.fail(error);
    }
    return result;
  }

  #compare(offset: number, command: Buffer, effect: Effect): void {
    const what = textOf(command);
    if ((this.#offsets.get(effect.number) ?? offset) !== offset)
      this.fail(`a command was applied twice: ${what}`);
    this.#offsets.set(effect.number, offset);
    const before = this.#effects.get(offset);
    this.#effects.set(offset, effect);
    if (before === undefined) return;
    if (before.number !== effect.number)
      this.fail(`a command took the place of another that was applied: ${what}`);
    const [once, again] = [before, effect].map(
      ({ result, changes }) => `{"result":${result},"changes":${changes}}`,
    );
    if (once !== again)
      this.fail(`apply is not deterministic: for ${what} it did ${once}, and then ${again}`);
  }
}

/** Also accepts undefined. */
function jsonOf(value: unknown): string {
  return String(JSON.stringify(value));
}

function textOf(command: Buffer): string {
  return `'${command.toString('utf8', 0, 200)}'`;
}

/** Notes what changes. */
class WatchedStore implements RawKeyValues {
  readonly #store: KeyValues;
  readonly #changes: unknown[];

  constructor(store: KeyValues, changes: unknown[]) {
    this.#store = store;
    this.#changes = changes;
  }

  get size(): number {
    return this.#store.size;
  }

  has(key: string): boolean {
    return this.#store.has(key);
  }

  get<Kind extends Value = Value>(key: string): Kind | undefined {
    return this.#store.get<Kind>(key);
  }

  entries<Kind extends Value = Value>(range?: Entries): IterableIterator<[string, Kind]> {
    return this.#store.entries<Kind>(range);
  }

  set(key: string, value: Value): void {
    this.#changes.push([key, value]);
    this.#store.set(key, value);
  }

  firstKey(prefix: string): string | undefined {
    return rawOf(this.#store).firstKey(prefix);
  }

  keyBefore(key: string): string | undefined {
    return rawOf(this.#store).keyBefore(key);
  }

  borrow(key: string): Buffer | undefined {
    return rawOf(this.#store).borrow(key);
  }

  cached(key: string): CachedValue | undefined {
    return rawOf(this.#store).cached(key);
  }

  shared<Kind extends object>(key: string): DecodedJson<Kind> | undefined {
    return rawOf(this.#store).shared<Kind>(key);
  }

  adopt(key: string, value: CachedValue): void {
    this.#changes.push([key, encoded(value)]);
    rawOf(this.#store).adopt(key, value);
  }

  swap(key: string, value: CachedValue | undefined): CachedValue | undefined {
    this.#changes.push(value === undefined ? [key] : [key, encoded(value)]);
    return rawOf(this.#store).swap(key, value);
  }

  get index(): RawKeyValues['index'] {
    return rawOf(this.#store).index;
  }

  delete(key: string): void {
    this.#changes.push([key]);
    this.#store.delete(key);
  }
}

/**
 * The invariant of order: a process that awaits none of its calls gets the results that it would get one call at a time.
 * Each process has its own keys and streams, so a plain model predicts every result.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Keys, Streams } from '../../../index.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { messagesOf } from '../../streams/simulated-streams.js';

const contentType = 'application/json';

export class OrderedCalls {
  readonly violations: string[] = [];
  checked = 0;
  readonly #keys: Keys;
  readonly #streams: Streams;
  readonly #name: string;
  readonly #prefixes: readonly string[];
  readonly #dice: ReturnType<typeof diceOf>;
  readonly #values = new Map<string, number>();
  readonly #messages = new Map<string, number[]>();
  readonly #pending = new Set<Promise<unknown>>();
  #count = 0;

  /** It has one stream below each prefix. */
  constructor(keys: Keys, streams: Streams, name: string, seed: number, prefixes = ['plain/']) {
    this.#keys = keys;
    this.#streams = streams;
    this.#name = name;
    this.#prefixes = prefixes;
    this.#dice = diceOf(seededRandom(seed));
  }

  get backlog(): number {
    return this.#pending.size;
  }

  /** Starts a few calls. */
  step(): void {
    const { below, pick } = this.#dice;
    for (let left = below(4); left > 0; left -= 1) this.#onKey(`${this.#name}/${below(2)}`);
    const path = pick(this.#prefixes) + this.#name;
    if (below(6) === 0 || !this.#messages.has(path)) this.#onStream(path);
    else this.#append(path, below(8) === 0 ? 150 : 1 + below(4));
  }

  /** Reads everything once more, and waits for all calls. */
  async finish(): Promise<void> {
    for (const path of this.#messages.keys()) this.#read(path);
    for (const key of this.#values.keys()) this.#get(key);
    await Promise.all(this.#pending);
  }

  #onKey(key: string): void {
    const [keys, values] = [this.#keys, this.#values];
    const kind = this.#dice.below(8);
    if (kind < 3) return this.#get(key);
    const existed = values.has(key);
    if (kind === 3) {
      values.delete(key);
      return this.#expect(`delete ${key}`, keys.delete(key), existed);
    }
    if (kind === 4) {
      if (!existed) values.set(key, 0);
      const created = keys.set(key, 0, { expect: null }).then(() => 'created', codeOf);
      return this.#expect(`create ${key}`, created, existed ? 'CONDITION_FAILED' : 'created');
    }
    const value = kind === 5 ? (this.#count += 1) : (values.get(key) ?? 0) + 1;
    values.set(key, value);
    const call =
      kind === 5 ? keys.set(key, value).then(() => value) : keys.increment(key).then(valueOf);
    this.#expect(`write ${key}`, call, value);
  }

  #get(key: string): void {
    this.#expect(`get ${key}`, this.#keys.get(key).then(valueOf), this.#values.get(key));
  }

  #onStream(path: string): void {
    if (!this.#messages.has(path)) {
      this.#messages.set(path, []);
      const created = this.#streams.create(path, { contentType }).then(({ created }) => created);
      return this.#expect(`create ${path}`, created, true);
    }
    this.#read(path);
    if (this.#dice.below(4) > 0) return;
    this.#messages.delete(path);
    this.#expect(`delete ${path}`, this.#streams.delete(path), true);
  }

  #read(path: string): void {
    const expected = [...(this.#messages.get(path) ?? [])];
    const read = messagesOf(this.#streams.read<{ n: number }>(path));
    this.#expect(
      `read ${path}`,
      read.then((messages) => messages.map(({ n }) => n)),
      expected,
    );
  }

  /** Text needs the stream's content type, and a large append travels alone. */
  #append(path: string, count: number): void {
    for (let left = count; left > 0; left -= 1) {
      const kind = this.#dice.below(400);
      const message = { n: (this.#count += 1), padding: 'x'.repeat(kind === 0 ? 17_000 : 0) };
      this.#messages.get(path)?.push(message.n);
      const call = this.#streams.append(path, kind % 4 === 1 ? JSON.stringify(message) : message);
      this.#expect(
        `append ${message.n} to ${path}`,
        call.then(({ duplicate }) => duplicate),
        false,
      );
    }
  }

  #expect(what: string, call: Promise<unknown>, expected: unknown): void {
    const checking = call.catch(String).then((found) => {
      this.#pending.delete(checking);
      this.checked += 1;
      if (isDeepStrictEqual(found, expected) || this.violations.length === 3) return;
      const shown = (value: unknown) => String(JSON.stringify(value)).slice(-200);
      this.violations.push(`${what}: expected ${shown(expected)}, found ${shown(found)}`);
    });
    this.#pending.add(checking);
  }
}

function valueOf(entry: { readonly value: unknown } | undefined): unknown {
  return entry?.value;
}

function codeOf(error: { readonly code: string }): string {
  return error.code;
}

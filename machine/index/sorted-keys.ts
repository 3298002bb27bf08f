/**
 * Keys in the order of JavaScript's `<`, each with a number: a B+ tree of two levels, whose leaves are in key-page.ts.
 * The heap has only a few objects per page, so the garbage collector's work does not grow with the keys.
 */
import { detached, KeyPage } from './key-page.js';

/** A page is split before it would exceed either. A single key may be larger. */
const pageKeysMax = 256;
const pageBytesMax = 8192;

/** A smaller page is merged with a neighbor, if the result is at most three quarters full. */
const pageKeysMin = 32;

export class SortedKeys {
  /** None is empty. */
  readonly #pages: KeyPage[];
  /** A page has the keys from its bound up to the next. The bound of the first page is not used. */
  readonly #bounds: string[];
  #size = 0;
  /** The last search, because a key is usually read before it is written. `#at` is the result of `KeyPage.find`. */
  #key: string | undefined;
  #index = 0;
  #at = 0;

  /** Takes over the pages, which must be in order. */
  constructor(pages: KeyPage[] = []) {
    this.#pages = pages;
    this.#bounds = pages.map((page) => detached(page.keyAt(0)));
    for (const { count } of pages) this.#size += count;
  }

  get size(): number {
    return this.#size;
  }

  has(key: string): boolean {
    return this.#find(key) >= 0;
  }

  numberOf(key: string): number | undefined {
    const at = this.#find(key);
    return at < 0 ? undefined : this.#pages[this.#index]?.numberAt(at);
  }

  /** Adds the key, or replaces its number. */
  set(key: string, number: number): void {
    const at = this.#find(key);
    if (at >= 0) return this.#writablePage().setNumber(at, number);
    const page = this.#pages[this.#index];
    this.#size += 1;
    if (page === undefined) return this.#replace(0, 0, [KeyPage.of([[key, number]])]);
    const isFull = page.count >= pageKeysMax || page.usedBytes >= pageBytesMax;
    if (isFull || !key.startsWith(page.prefix))
      return this.#rebuild(page, ~at, key, number, isFull);
    this.#writablePage().insert(~at, key, number);
    this.#at = ~at;
  }

  /** Returns the number that the key had. */
  delete(key: string): number | undefined {
    const at = this.#find(key);
    if (at < 0) return undefined;
    const page = this.#writablePage();
    const number = page.numberAt(at);
    page.remove(at);
    this.#at = ~at;
    this.#size -= 1;
    if (page.count === 0) this.#replace(this.#index, 1, []);
    else if (page.count < pageKeysMin && !this.#merge(this.#index - 1)) this.#merge(this.#index);
    return number;
  }

  /** The keys at this distance from each other, in order, as of the call. */
  every(distance: number): string[] {
    const keys: string[] = [];
    let at = distance - 1;
    for (const page of this.#pages) {
      for (; at < page.count; at += distance) keys.push(page.keyAt(at));
      at -= page.count;
    }
    return keys;
  }

  /** The next key at or after `key`. */
  next(key: string): string | undefined {
    const at = this.#firstFrom(key);
    const page = this.#pages[this.#index];
    return at < (page?.count ?? 0) ? page?.keyAt(at) : this.#pages[this.#index + 1]?.keyAt(0);
  }

  /** The last key before `key`; without one, the last of all. */
  previous(key?: string): string | undefined {
    const at = key === undefined ? 0 : this.#firstFrom(key);
    if (at > 0) return this.#pages[this.#index]?.keyAt(at - 1);
    const page = this.#pages[(key === undefined ? this.#pages.length : this.#index) - 1];
    return page?.keyAt(page.count - 1);
  }

  /** The number of keys from `from` up to, but not including, `to`. */
  count(from: string, to: string): number {
    const skipped = this.#firstFrom(from);
    const first = this.#index;
    let count = this.#firstFrom(to) - skipped;
    for (let index = first; index < this.#index; index += 1)
      count += this.#pages[index]?.count ?? 0;
    return count;
  }

  /** Up to `limit` keys at or after `from`, without the first `skip` of them. */
  slice(from: string, skip: number, limit: number): string[] {
    const keys: string[] = [];
    let at = this.#firstFrom(from) + skip;
    for (let index = this.#index, page; keys.length < limit && (page = this.#pages[index++]);) {
      for (; at < page.count && keys.length < limit; at += 1) keys.push(page.keyAt(at));
      at -= page.count;
    }
    return keys;
  }

  /** The content as of this call, without copying it. A page is copied when it changes before the view has passed it. */
  freeze(): FrozenPages {
    return new FrozenPages(this.#pages);
  }

  #firstFrom(key: string): number {
    const at = this.#find(key);
    return at < 0 ? ~at : at;
  }

  #find(key: string): number {
    if (key === this.#key) return this.#at;
    const bounds = this.#bounds;
    let low = 0;
    let high = bounds.length;
    // Consecutive searches are often for the same page.
    const last = this.#index;
    if (last > 0 && last < high && key < (bounds[last] as string)) high = last;
    else if (last < high) {
      low = last;
      if (last + 1 < high && key < (bounds[last + 1] as string)) high = last + 1;
    }
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (key < (bounds[middle] as string)) high = middle;
      else low = middle;
    }
    this.#key = key;
    this.#index = low;
    return (this.#at = this.#pages[low]?.find(key) ?? ~0);
  }

  /** The page of the last search. */
  #writablePage(): KeyPage {
    const page = this.#pages[this.#index] as KeyPage;
    return page.readers === 0 ? page : (this.#pages[this.#index] = page.clone());
  }

  /** Inserts a key into the page of the last search, which needs a split or a shorter prefix for that. */
  #rebuild(page: KeyPage, at: number, key: string, number: number, isFull: boolean): void {
    // Keys that arrive in order leave full pages behind.
    if (isFull && at === page.count)
      return this.#replace(this.#index, 1, [page, KeyPage.of([[key, number]])]);
    const entries = page.entries().toSpliced(at, 0, [key, number]);
    const half = entries.length >>> 1;
    const parts = isFull ? [entries.slice(0, half), entries.slice(half)] : [entries];
    this.#replace(
      this.#index,
      1,
      parts.map((part) => KeyPage.of(part)),
    );
  }

  /** Returns whether the page at this index and the next one were small enough to be merged. */
  #merge(index: number): boolean {
    const [lower, upper] = [this.#pages[index], this.#pages[index + 1]];
    if (lower === undefined || upper === undefined) return false;
    if (lower.count + upper.count > 0.75 * pageKeysMax) return false;
    if (lower.expandedBytes + upper.expandedBytes > 0.75 * pageBytesMax) return false;
    this.#replace(index, 2, [KeyPage.of([...lower.entries(), ...upper.entries()])]);
    return true;
  }

  /** The bound of a further page is as low as possible, so that keys in descending order fill it too. */
  #replace(index: number, count: number, pages: readonly KeyPage[]): void {
    const bounds = pages.map((_, at) => {
      const lower = pages[at - 1];
      return lower ? detached(`${lower.keyAt(lower.count - 1)}\0`) : (this.#bounds[index] ?? '');
    });
    this.#pages.splice(index, count, ...pages);
    this.#bounds.splice(index, count, ...bounds);
    this.#key = undefined;
  }
}

/** Pages as they were at one moment, to be read once, in order. */
export class FrozenPages {
  /** In reverse order, so that a page is freed once it has been read. */
  readonly #unread: KeyPage[];
  #current: KeyPage | undefined;

  constructor(pages: readonly KeyPage[]) {
    this.#unread = pages.toReversed();
    for (const page of pages) page.readers += 1;
  }

  /** The page is valid until the next call. Undefined after the last one. */
  next(): KeyPage | undefined {
    if (this.#current !== undefined) this.#current.readers -= 1;
    return (this.#current = this.#unread.pop());
  }

  /** The page that has the key, unless the view has passed it. */
  pageWith(key: string): KeyPage | undefined {
    let [low, high] = [0, this.#unread.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const page = this.#unread[middle] as KeyPage;
      const at = page.find(key);
      if (at >= 0) return page;
      if (at === ~0) low = middle + 1;
      else high = middle;
    }
    return (this.#current?.find(key) ?? ~0) >= 0 ? this.#current : undefined;
  }

  close(): void {
    while (this.next() !== undefined);
  }
}

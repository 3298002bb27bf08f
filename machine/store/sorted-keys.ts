/**
 * Keys in order. They are in pieces, because putting one into an array of a million moves half of them: here it
 * moves half a piece.
 */

const pieceKeysMax = 256;

export interface KeyRange {
  /** The first key, or the first that begins like this. */
  readonly from?: string | undefined;
  /** The first key that is not in the range any more. */
  readonly to?: string | undefined;
}

export class SortedKeys {
  /** None is empty, and none has more than `pieceKeysMax` keys. */
  #pieces: string[][] = [];
  /** A number for each key, in the same shape. That takes a quarter of the memory of a Map. */
  readonly #numbers: number[][] | undefined;
  #size = 0;

  constructor(hasNumbers = false) {
    this.#numbers = hasNumbers ? [] : undefined;
  }

  get size(): number {
    return this.#size;
  }

  has(key: string): boolean {
    const piece = this.#pieces[this.#pieceOf(key)];
    return piece !== undefined && piece[firstFrom(piece, key)] === key;
  }

  numberOf(key: string): number | undefined {
    const index = this.#pieceOf(key);
    const piece = this.#pieces[index] ?? [];
    const at = firstFrom(piece, key);
    return piece[at] === key ? this.#numbers?.[index]?.[at] : undefined;
  }

  /** Returns the number that the key had before. */
  add(key: string, number = 0): number | undefined {
    const last = this.#pieces.at(-1);
    // Keys often come in order, for example when a state is opened. Then the pieces become full.
    if (last === undefined || (last.at(-1) ?? '') < key) {
      if (last === undefined || last.length === pieceKeysMax) {
        this.#pieces.push([key]);
        this.#numbers?.push([number]);
      } else {
        last.push(key);
        this.#numbers?.at(-1)?.push(number);
      }
      this.#size += 1;
      return undefined;
    }
    const index = this.#pieceOf(key);
    const piece = this.#pieces[index] ?? last;
    const numbers = this.#numbers?.[index];
    const at = firstFrom(piece, key);
    if (piece[at] === key) return numbers?.splice(at, 1, number)[0];
    piece.splice(at, 0, key);
    numbers?.splice(at, 0, number);
    this.#size += 1;
    if (piece.length > pieceKeysMax) {
      this.#pieces.splice(index, 1, ...halves(piece));
      this.#numbers?.splice(index, 1, ...halves(numbers ?? []));
    }
    return undefined;
  }

  /** Returns the number that the key had. */
  delete(key: string): number | undefined {
    const index = this.#pieceOf(key);
    const piece = this.#pieces[index];
    const at = piece === undefined ? 0 : firstFrom(piece, key);
    if (piece?.[at] !== key) return undefined;
    piece.splice(at, 1);
    const number = this.#numbers?.[index]?.splice(at, 1)[0];
    this.#size -= 1;
    if (piece.length === 0) {
      this.#pieces.splice(index, 1);
      this.#numbers?.splice(index, 1);
    }
    return number;
  }

  /** The keys at this distance from each other, in order, as of the call. */
  every(distance: number): string[] {
    const keys: string[] = [];
    let count = 0;
    for (const piece of this.#pieces)
      for (const key of piece) if ((count += 1) % distance === 0) keys.push(key);
    return keys;
  }

  /** The next key at or after `key`. */
  next(key: string): string | undefined {
    const piece = this.#pieces[this.#pieceOf(key)];
    return piece?.[firstFrom(piece, key)];
  }

  /** The last key before `key`; without one, the last of all. */
  previous(key?: string): string | undefined {
    const index = key === undefined ? this.#pieces.length : this.#pieceOf(key);
    const piece = this.#pieces[index];
    const at = piece === undefined || key === undefined ? 0 : firstFrom(piece, key);
    return at > 0 ? piece?.[at - 1] : this.#pieces[index - 1]?.at(-1);
  }

  /** The number of keys from `from` up to, but not including, `to`. */
  count(from: string, to: string): number {
    const [first, last] = [this.#pieceOf(from), this.#pieceOf(to)];
    let count =
      firstFrom(this.#pieces[last] ?? [], to) - firstFrom(this.#pieces[first] ?? [], from);
    for (let index = first; index < last; index += 1) count += this.#pieces[index]?.length ?? 0;
    return count;
  }

  /** Up to `limit` keys at or after `from`, without the first `skip` of them. */
  slice(from: string, skip: number, limit: number): string[] {
    const keys: string[] = [];
    let index = this.#pieceOf(from);
    let at = firstFrom(this.#pieces[index] ?? [], from) + skip;
    for (let piece = this.#pieces[index]; piece !== undefined && keys.length < limit;) {
      keys.push(...piece.slice(at, at + limit - keys.length));
      at = Math.max(0, at - piece.length);
      piece = this.#pieces[(index += 1)];
    }
    return keys;
  }

  /** The first piece that ends at the key or later; the number of pieces if there is none. */
  #pieceOf(key: string): number {
    let low = 0;
    let high = this.#pieces.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const last = this.#pieces[middle]?.at(-1) ?? '';
      if (last < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Both are copies, because a shortened array keeps its capacity, which would be three times its length. */
function halves<Item>(items: readonly Item[]): Item[][] {
  return [items.slice(0, pieceKeysMax / 2), items.slice(pieceKeysMax / 2)];
}

/** The index of the first key at or after `key`. */
function firstFrom(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] ?? '') < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The lesser of two keys, or the one that is defined. */
export function lesser(one: string | undefined, other: string | undefined): string | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return one < other ? one : other;
}

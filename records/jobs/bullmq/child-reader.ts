/**
 * Reads the children of a job. A cursor is a `childHash`, as in a scan of Redis: it needs no state, and names the same
 * place however the list changes, so a scan returns every child that is listed throughout.
 */
import type { ChildEntry, ChildOutcome } from '../state/flows.js';
import { childHash, sortable } from '../../core/store-keys.js';
import { msMax } from '../../core/limits.js';
import type { RequestOf } from '../../operations.js';
import type { ItemPage } from '../state/reads.js';
import type { Connection } from './connection.js';

export interface ChildPage {
  readonly entries: readonly ChildEntry[];
  /** 0 after the last page. */
  readonly cursor: number;
}

interface Hashed {
  readonly entry: ChildEntry;
  readonly hash: number;
}

/** BullMQ's name for a child. */
export function keyOf([queue, id]: ChildEntry): string {
  return `${queue}:${id}`;
}

export class ChildReader {
  readonly #connection: Pick<Connection, 'read'>;
  readonly #request: RequestOf<'page'>;

  constructor(
    connection: Pick<Connection, 'read'>,
    queue: string,
    parentId: string,
    kind: ChildOutcome,
  ) {
    this.#connection = connection;
    this.#request = {
      queue,
      of: { attachment: { id: String(parentId), kind } },
      start: 0,
      end: -1,
    };
  }

  /** Ordered by their keys. */
  async all(): Promise<ChildEntry[]> {
    const entries: ChildEntry[] = [];
    for await (const page of this.#pages('', msMax))
      for (const item of page.items) entries.push(JSON.parse(item) as ChildEntry);
    return entries.sort(byKey);
  }

  /** Returns `count` children, or more if their hashes collide: a cursor cannot point between those. */
  async page(cursor: number, count: number): Promise<ChildPage> {
    const found = (await this.#seek(cursor, count + 1)) ?? (await this.#search(cursor, count + 1));
    const next = found[count]?.hash ?? 0;
    if (next !== 0 && next === found[count - 1]?.hash) return this.page(cursor, count + 1);
    const entries = found.slice(0, count).map(({ entry }) => entry);
    return { entries: entries.sort(byKey), cursor: next };
  }

  /** The first children from the cursor on. Undefined unless the parent stores them in that order. */
  async #seek(cursor: number, count: number): Promise<Hashed[] | undefined> {
    const found: Hashed[] = [];
    for await (const { items, total, isByHash } of this.#pages(sortable(cursor), count)) {
      if (total > 0 && !isByHash) return undefined;
      found.push(...items.map(hashed));
    }
    return found;
  }

  /** Reads the whole list, for a parent from version 1 of the machine. */
  async #search(cursor: number, count: number): Promise<Hashed[]> {
    let found: Hashed[] = [];
    for await (const { items } of this.#pages('', msMax)) {
      found = found.concat(items.map(hashed).filter(({ hash }) => hash >= cursor));
      found = found.sort((a, b) => a.hash - b.hash).slice(0, count);
    }
    return found;
  }

  /** Continues after a key, rather than for the initial length of the list, which added children would use up. */
  async *#pages(after: string, count: number): AsyncGenerator<ItemPage> {
    for (let rest: ItemPage['rest'] = { after, count }; rest !== undefined;) {
      const page: ItemPage = await this.#connection.read('page', { ...this.#request, rest });
      yield page;
      rest = page.rest;
    }
  }
}

function hashed(item: string): Hashed {
  const entry = JSON.parse(item) as ChildEntry;
  return { entry, hash: childHash(keyOf(entry)) };
}

export function byKey(one: ChildEntry, other: ChildEntry): number {
  return keyOf(one) < keyOf(other) ? -1 : 1;
}

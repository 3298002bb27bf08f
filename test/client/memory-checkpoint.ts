/** A database in memory, with one table of rows and the positions of consumers. */
import type { Checkpoint } from '../../index.js';

export interface Transaction {
  insert(row: unknown): void;
}

export class MemoryDatabase implements Checkpoint<Transaction> {
  rows: unknown[] = [];
  readonly positions = new Map<string, string>();
  commits = 0;
  isDown = false;
  /** A deferred constraint: a transaction with this row fails at its commit. */
  forbidden: unknown;
  /** A transaction with this row waits before its commit, until it is aborted. */
  blocking: unknown;
  /** The number of transactions that are waiting. */
  blocked = 0;
  /** So many commits take effect, and then report an error. */
  lostReplies = 0;

  read({ source, name }: { source: string; name: string }): string | undefined {
    if (this.isDown) throw new Error('the database is down');
    return this.positions.get(`${source} ${name}`);
  }

  async transact(
    key: { source: string; name: string },
    expected: string | undefined,
    work: (transaction: Transaction) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<boolean> {
    if (this.read(key) !== expected) return false;
    const rows: unknown[] = [];
    const position = await work({ insert: (row) => rows.push(row) });
    if (rows.includes(this.blocking)) {
      this.blocked += 1;
      await new Promise((resolve) => signal?.addEventListener('abort', resolve));
      this.blocked -= 1;
      throw new Error('the transaction was aborted');
    }
    if (this.read(key) !== expected) return false;
    if (rows.includes(this.forbidden)) throw new Error('a constraint is violated');
    this.rows.push(...rows);
    this.positions.set(`${key.source} ${key.name}`, position);
    this.commits += 1;
    if (this.lostReplies === 0) return true;
    this.lostReplies -= 1;
    throw new Error('the connection was lost');
  }

  clear(): void {
    this.rows = [];
    this.positions.clear();
  }
}

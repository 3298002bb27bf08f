/** Records what clients did and what they were told, for the checker (checker/main.go). */
import { writeFile } from 'node:fs/promises';
import { LogLogError } from '../../../index.js';
import type { KeyCall, KeyResult } from './key-calls.js';

interface Call {
  readonly kind: 'read' | 'write' | 'cas';
  readonly register: string;
  /** To be written. */
  readonly value?: number;
  /** By `cas`. */
  readonly expected?: number;
}

interface Operation {
  /** Does one operation at a time. */
  readonly client: number;
  readonly callNs: number;
  /** Missing while the operation may still take effect. */
  returnNs?: number;
}

export class OperationRecorder {
  readonly #operations = new Set<Operation>();
  #clients = 0;
  #values = 0;

  /** How many operations took effect, or may have. */
  get count(): number {
    return this.#operations.size;
  }

  /** How many of them have no known outcome. */
  get open(): number {
    return [...this.#operations].filter(({ returnNs }) => returnNs === undefined).length;
  }

  newClient(): number {
    this.#clients += 1;
    return this.#clients - 1;
  }

  /** No two operations write the same value, so that a read tells which one it saw. */
  newValue(): number {
    this.#values += 1;
    return this.#values;
  }

  /** `run` resolves with what `read` returned, or what `cas` compared with. Throws what it throws. */
  async record(client: number, call: Call, run: () => Promise<number>): Promise<number> {
    const { found } = await this.#record(client, call, async () => ({ found: await run() }));
    return found;
  }

  recordKey(client: number, call: KeyCall, run: () => Promise<KeyResult>): Promise<KeyResult> {
    return this.#record(client, call, run);
  }

  async #record<Result extends object>(
    client: number,
    call: Call | KeyCall,
    run: () => Promise<Result>,
  ): Promise<Result> {
    const operation: Operation = { client, ...call, callNs: nowNs() };
    this.#operations.add(operation);
    try {
      const result = await run();
      Object.assign(operation, result, { returnNs: nowNs() });
      return result;
    } catch (error) {
      // A read has no effect, so one without a result says nothing.
      const isRead = call.kind === 'read' || call.kind === 'get';
      const isOpen = !isRead && !(error instanceof LogLogError && error.outcome === 'none');
      if (!isOpen) this.#operations.delete(operation);
      throw error;
    }
  }

  /** One operation a line. */
  async save(path: string): Promise<void> {
    const lines = [...this.#operations].map((operation) => `${JSON.stringify(operation)}\n`);
    await writeFile(path, lines.join(''));
  }
}

function nowNs(): number {
  return Math.round(performance.now() * 1e6);
}

/** A consumer of `keys.watch` that checks every change, and keeps the resulting view. */
import assert from 'node:assert/strict';
import type { JobProcess } from './job-cluster.js';

export class Watcher {
  readonly process: JobProcess;
  readonly prefix: string;
  readonly view = new Map<string, unknown>();
  /** Each as `key=value`, or `key gone`. */
  readonly changes: string[] = [];
  readonly controller = new AbortController();
  readonly ended: Promise<void>;
  /** Awaited after each change. */
  pause: () => Promise<unknown> | undefined = () => undefined;
  /** A restore takes versions back. */
  mayGoBack = false;
  failure: unknown;
  readonly #versions = new Map<string, number>();

  constructor(process: JobProcess, prefix: string) {
    this.process = process;
    this.prefix = prefix;
    this.ended = this.#run().catch((error: unknown) => void (this.failure = error));
  }

  /** Throws unless the view equals what the process lists now. */
  async checkView(): Promise<void> {
    assert.ifError(this.failure);
    const view = new Map(this.view);
    const listed = new Map<string, unknown>();
    for await (const { key, value } of this.process.keys.list(this.prefix)) listed.set(key, value);
    assert.deepEqual(view, listed, 'a watch reaches the latest state');
  }

  async #run(): Promise<void> {
    const { signal } = this.controller;
    for await (const { key, value, version } of this.process.keys.watch(this.prefix, { signal })) {
      assert.ok(key.startsWith(this.prefix), 'a watch keeps to its prefix');
      if (version === undefined) {
        assert.ok(this.view.delete(key), 'only a key that was reported can be gone');
        assert.ok(!key.includes('permanent'), 'a key that was never deleted is not gone');
      } else {
        const isNewer = version > (this.#versions.get(key) ?? 0);
        assert.ok(isNewer || this.mayGoBack, 'a watch never goes back or repeats a version');
        this.#versions.set(key, version);
        this.view.set(key, value);
      }
      this.changes.push(value === undefined ? `${key} gone` : `${key}=${JSON.stringify(value)}`);
      await this.pause();
    }
  }
}

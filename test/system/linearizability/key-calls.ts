/** Calls of the key-value store and their results, in the form that checker/keys.go reads. */
import type { Keys } from '../../../index.js';
import { LogLogError } from '../../../index.js';

export interface KeyCall {
  readonly kind: 'get' | 'set' | 'increment' | 'delete';
  readonly key: string;
  /** What `set` stores, or `increment` adds. */
  readonly value?: number;
  /** 0 expects an absent key. */
  readonly expectedVersion?: number;
}

export interface KeyResult {
  /** The value that `get` or `increment` returned. */
  readonly found?: number;
  /** Undefined if the key is absent, or the condition has failed. */
  readonly version?: number;
  readonly existed?: boolean;
  readonly conflict?: boolean;
}

export async function performCall(keys: Keys, call: KeyCall): Promise<KeyResult> {
  const { kind, key, value = 0, expectedVersion } = call;
  const condition =
    expectedVersion === undefined ? {} : { expect: expectedVersion === 0 ? null : expectedVersion };
  try {
    if (kind === 'set') return await keys.set(key, value, condition);
    if (kind === 'delete') return { existed: await keys.delete(key, condition) };
    const entry = await (kind === 'get'
      ? keys.get<number>(key)
      : keys.increment(key, { by: value }));
    return entry === undefined ? {} : { found: entry.value, version: entry.version };
  } catch (error) {
    if (error instanceof LogLogError && error.code === 'CONDITION_FAILED')
      return { conflict: true };
    throw error;
  }
}

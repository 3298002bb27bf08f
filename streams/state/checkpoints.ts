/**
 * The replicated part of reducers: which prefixes have one, and each stream's state at its last trim. Reducers never
 * run in `apply`, so replicas stay equal whatever code their gateways have.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { bindingsKey, boundPrefixes } from './bindings.js';
import { groupsIn, trimsUnder } from './groups.js';
import { Rejected } from './rejected.js';
import type { BindCommand, Checkpoint } from './stream-command.js';
import { limitsVersion } from './stream-command.js';
import { dataPrefix } from './stream-record.js';

const bindingsMax = 256;

const checkpointKey = (id: number): string => `${dataPrefix(id)}!`;

export function checkpointOf(store: KeyValues, id: number): Checkpoint | undefined {
  return store.get<Checkpoint>(checkpointKey(id));
}

/** A checkpoint only advances, so a trim up to its position stays safe however late it is applied. */
export function applyCheckpoint(store: KeyValues, id: number, checkpoint: Checkpoint): void {
  if (checkpoint.position <= (checkpointOf(store, id)?.position ?? 0)) return;
  store.set(checkpointKey(id), checkpoint);
}

/** A fork of a trimmed stream lacks the same history as its source. */
export function inheritCheckpoint(
  store: KeyValues,
  source: number,
  fork: number,
  cut: number,
): void {
  const checkpoint = checkpointOf(store, source);
  if (checkpoint !== undefined && checkpoint.position <= cut)
    applyCheckpoint(store, fork, checkpoint);
}

export function applyBinding(
  store: KeyValues,
  { prefix, isBound }: BindCommand,
  version: number,
): void {
  const others = boundPrefixes(store).filter((each) => each !== prefix);
  if (isBound && others.length >= bindingsMax) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `the limit of ${bindingsMax} reducers is reached; set an unused prefix to null`,
    );
  }
  const trimming = isBound ? groupsIn(store).find((group) => trimsUnder(group, prefix)) : undefined;
  if (trimming !== undefined) {
    const { name } = trimming;
    throw new Rejected(
      'INVALID_ARGUMENT',
      `consumer group ${name} trims the input of the reducer for '${prefix}'; use another prefix; if the group will never run again, run 'loglog groups delete ${name}'`,
    );
  }
  const prefixes = isBound ? [...others, prefix] : others;
  if (prefixes.length === 0 && version >= limitsVersion) store.delete(bindingsKey);
  else store.set(bindingsKey, prefixes);
}

/**
 * The state machine of jobs, locks and keys. A command is a batch of operations from one session (command.ts). The session's last
 * outcomes are stored, so a batch that is sent again after an unknown outcome takes effect once. Nothing in a command
 * can make `apply` throw. Read core/versions.ts before you change what it does.
 */
import type { RawKeyValues } from '../machine/store/key-values.js';
import { decodeCommand } from './command.js';
import { putExpiring, sweep } from './core/expiry.js';
import { prefixes, rootKey } from './core/store-keys.js';
import type { Operation } from './core/operation.js';
import type { SessionRecord } from './operations-erasure.js';
import { operationTraits } from './operation-traits.js';
import type { OperationName } from './operations.js';
import { largeReads, operations } from './operations.js';
import type { Outcome } from './core/refusal.js';
import { Refusal } from './core/refusal.js';
import type { Root } from './core/transaction.js';
import { Transaction } from './core/transaction.js';

/** It has a slash, which the names of applications' machines rarely do. */
export const machineName = 'loglog/jobs';

/** How long the outcomes of a session's last batch are kept, in lease time. */
export const sessionMs = 600_000;

/** The detail of the refusal. Outcomes are stored, so it cannot change. */
export const unknownOperation = 'the nodes do not know this operation; upgrade them first';

export interface Applied {
  /** Empty if the command is malformed, is older than the session's last, or its outcomes were erased. */
  readonly outcomes: readonly Outcome[];
  readonly topics: ReadonlySet<string>;
  readonly changedKeys: readonly string[];
  readonly root: Root;
}

export function applyCommand(
  store: RawKeyValues,
  command: Buffer,
  timeMs: number,
  version: number,
  term: number,
): Applied {
  const decoded = decodeCommand(command, version);
  const { session, sequence = 0, calls = [] } = decoded;
  const transaction = new Transaction(store, timeMs, version, term, decoded);
  const outcomes = session === undefined ? [] : applyOnce(transaction, session, sequence, calls);
  sweep(transaction, calls.length);
  transaction.putRecord(rootKey, transaction.root);
  const { topics, changedKeys, root } = transaction;
  return { outcomes, topics, changedKeys, root };
}

function applyOnce(
  transaction: Transaction,
  session: string,
  sequence: number,
  calls: readonly unknown[],
): readonly Outcome[] {
  const key = prefixes.session + session;
  const last = transaction.record<SessionRecord>(key);
  if (last !== undefined && sequence <= last.sequence)
    return sequence === last.sequence ? last.outcomes : [];
  transaction.batch = `${session} ${sequence}`;
  const outcomes = calls.map((call) => perform(transaction, call));
  for (const work of transaction.deferred.values()) work.run();
  const record: SessionRecord = {
    sequence,
    outcomes,
    untilMs: transaction.leaseTimeMs + sessionMs,
  };
  putExpiring(transaction, key, record, 100 + 50 * outcomes.length);
  return outcomes;
}

/** Runs one call atomically. */
export function perform(transaction: Transaction, call: unknown): Outcome {
  try {
    const [operationName, request] = Array.isArray(call) ? (call as unknown[]) : [];
    const { check, run } = operationNamed(operationName, transaction.version);
    if (!transaction.isRead && largeReads.has(operationName))
      throw new Refusal('invalid', 'this operation can only be sent as a read');
    return { value: transaction.atomically(() => run(transaction, check(request))) };
  } catch (error) {
    if (error instanceof Refusal) return { refused: error.reason, detail: error.message };
    // The message of any other error may depend on the release of Node.js. A failed store stops the command anyway.
    if (transaction.isRead) throw error;
    return { refused: 'invalid', detail: 'the operation failed unexpectedly' };
  }
}

/** A release that knows a later operation refuses it like one that does not, until the machine has its version. */
function operationNamed(given: unknown, version: number): Operation<unknown, unknown> {
  if (isOperationName(given) && operationTraits[given].since <= version)
    return operations[given] as Operation<unknown, unknown>;
  throw new Refusal('invalid', unknownOperation);
}

function isOperationName(given: unknown): given is OperationName {
  return typeof given === 'string' && Object.hasOwn(operations, given);
}

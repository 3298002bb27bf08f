/**
 * The state machine of jobs, locks and keys. A command is a batch of operations from one session, as JSON. The session's last
 * outcomes are stored, so a batch that is sent again after an unknown outcome takes effect once. Nothing in a command
 * can make `apply` throw. Read core/versions.ts before you change what it does.
 */
import type { RawKeyValues } from '../machine/store/key-value-store.js';
import { integer, list, name, optional, shape } from './core/checks.js';
import { storeEvents } from './jobs/state/events.js';
import type { Expiring } from './core/expiry.js';
import { putExpiring, sweep } from './core/expiry.js';
import { prefixes, rootKey } from './core/store-keys.js';
import { operationsMax } from './core/limits.js';
import type { Operation } from './core/operation.js';
import { operationTraits } from './operation-traits.js';
import type { OperationName } from './operations.js';
import { largeReads, operations } from './operations.js';
import type { QueueEvent } from './jobs/state/queue.js';
import { Queues } from './jobs/state/queue.js';
import type { Outcome } from './core/refusal.js';
import { Refusal } from './core/refusal.js';
import { Transaction } from './core/transaction.js';
import { secondVersion } from './core/versions.js';

/** It has a slash, which the names of applications' machines rarely do. */
export const machineName = 'loglog/jobs';

/** How long the outcomes of a session's last batch are kept, in lease time. */
export const sessionMs = 600_000;

/** The detail of the refusal. Outcomes are stored, so it cannot change. */
export const unknownOperation = 'the nodes do not know this operation; upgrade them first';

/** A command without a session only sweeps. */
const commandFields = {
  session: optional(name),
  sequence: optional(integer()),
  calls: optional(list((call) => call, operationsMax)),
};

const checkFirstVersion = shape(commandFields);
const checkCommand = shape({ ...commandFields, outageMsMax: optional(integer()) });

interface SessionRecord extends Expiring {
  readonly sequence: number;
  readonly outcomes: readonly Outcome[];
}

export interface Applied {
  /** Empty if the command is malformed, or older than the session's last. */
  readonly outcomes: readonly Outcome[];
  readonly topics: ReadonlySet<string>;
}

/** Events by the name of their queue. The number tells the queue from one of that name that was obliterated. */
type PendingEvents = Map<string, { readonly number: number; readonly events: QueueEvent[] }>;

export function applyCommand(
  store: RawKeyValues,
  command: Buffer,
  timeMs: number,
  version: number,
  term: number,
): Applied {
  const { session, sequence = 0, calls = [], outageMsMax } = parsed(command, version);
  const transaction = new Transaction(store, timeMs, version, term, outageMsMax);
  const outcomes = session === undefined ? [] : applyOnce(transaction, session, sequence, calls);
  sweep(transaction, calls.length);
  transaction.putRecord(rootKey, transaction.root);
  return { outcomes, topics: transaction.topics };
}

function parsed(command: Buffer, version: number): ReturnType<typeof checkCommand> {
  const check = version < secondVersion ? checkFirstVersion : checkCommand;
  try {
    return check(JSON.parse(command.toString()), 'a command');
  } catch {
    return {};
  }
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
  const pending: PendingEvents = new Map();
  const outcomes = calls.map((call) => perform(transaction, call, pending));
  for (const [queueName, { number, events }] of pending) {
    const queue = new Queues(transaction).get(queueName);
    if (queue.record.number === number) storeEvents(queue, events);
  }
  const record: SessionRecord = {
    sequence,
    outcomes,
    untilMs: transaction.leaseTimeMs + sessionMs,
  };
  putExpiring(transaction, key, record, 100 + 50 * outcomes.length);
  return outcomes;
}

/** Runs one call atomically. A read has no `pending`. */
export function perform(transaction: Transaction, call: unknown, pending?: PendingEvents): Outcome {
  const queues = new Queues(transaction);
  try {
    const [operationName, request] = Array.isArray(call) ? (call as unknown[]) : [];
    const { check, run } = operationNamed(operationName, transaction.version);
    if (pending !== undefined && largeReads.has(operationName))
      throw new Refusal('invalid', 'this operation can only be sent as a read');
    const value = transaction.atomically(() => run(queues, check(request)));
    if (pending !== undefined) collectEvents(queues, pending);
    return { value };
  } catch (error) {
    if (error instanceof Refusal) return { refused: error.reason, detail: error.message };
    // The message of any other error may depend on the release of Node.js. A failed store stops the command anyway.
    if (pending === undefined) throw error;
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

function collectEvents(queues: Queues, pending: PendingEvents): void {
  for (const { name: queueName, record, events } of queues.used.values()) {
    if (events.length === 0) continue;
    const earlier = pending.get(queueName);
    if (earlier?.number !== record.number)
      pending.set(queueName, { number: record.number, events });
    else for (const event of events) earlier.events.push(event);
  }
}

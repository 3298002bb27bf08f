/** The steps of an erasure (proto/erasure.ts) on one replica of a built-in machine. */
import { internal } from '../client/internal.js';
import type { Machine } from '../machine/machine.js';
import type { Dependents, MachineReply, MachineRequest, MachineStep } from '../proto/erasure.js';
import { LogLogError } from '../proto/errors.js';
import type { RelayHandler } from '../proto/relay.js';

/** A replica that needs longer to catch up is reported as lagging. */
const barrierTimeoutMs = 10_000;

export interface Erasable {
  readonly machine: Pick<Machine, 'barrier' | typeof internal>;
  /** Removes the remnants of deleted data from the state. Returns what it cannot remove. */
  purge(signal: AbortSignal): Promise<Dependents>;
  /** Resolves when the replica no longer appends data that it had read before the call. Snapshots need no such wait. */
  settle?(): Promise<void>;
  /** Resolves when the state no longer refers to the log before the offset. */
  repack?(before: number, signal: AbortSignal): Promise<void>;
}

export async function performStep(
  replica: Erasable,
  work: MachineStep,
  signal: AbortSignal,
): Promise<MachineReply> {
  const machine = replica.machine[internal];
  await replica.machine.barrier({ timeoutMs: barrierTimeoutMs, signal });
  switch (work.step) {
    case 'purge':
      return replica.purge(signal);
    case 'settle':
      await replica.settle?.();
      await machine.outlastSnapshot(signal);
      return {};
    case 'snapshot':
      await machine.report();
      return {};
    case 'repack':
      await replica.repack?.(work.before, signal);
      return {};
    case 'rewrite':
      return { directory: await machine.rewriteStore(signal) };
    default:
      throw new LogLogError('PROTOCOL_VERSION', 'unknown step of an erasure; upgrade this node');
  }
}

/** `find` resolves with undefined if the host has no replica of its machine in that log, and must not create the machine. */
export function erasureHandler(
  find: (log: string, signal: AbortSignal) => Promise<Erasable | undefined>,
): RelayHandler {
  return async ({ payload }, signal) => {
    const request = JSON.parse(payload.toString()) as MachineRequest;
    const replica = await find(request.log, signal);
    const reply = replica === undefined ? null : await performStep(replica, request, signal);
    return Buffer.from(JSON.stringify(reply));
  };
}

/**
 * What a command asks of the free disk space. The client derives it from the operations of the command
 * (operation-traits.ts), and the replica admits the command against it.
 */
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import type { SpaceUse } from '../operation-traits.js';
import { operationTraits } from '../operation-traits.js';
import type { Call, OperationName } from '../operations.js';

/** In the order in which they are refused. */
const admittedUses = ['work', 'claim', 'result'] as const satisfies readonly SpaceUse[];

/** A command without one is never refused. */
export interface SpaceDemand {
  readonly use: (typeof admittedUses)[number];
  /** For a claim, an estimate of the results that the worker's running jobs have yet to store. */
  readonly expectedBytes: number;
}

/** The error of an operation that was refused for disk space, and so has had no effect. */
export class SpaceRefusal extends LogLogError {
  static {
    identifyAcrossCopies(this, 'SpaceRefusal');
  }

  constructor(message: string) {
    super('RESOURCE_EXHAUSTED', message);
  }
}

export function demandOf([name, request]: Call, expectedBytes = 0): SpaceDemand | undefined {
  const { space, canClaim = false } = operationTraits[name as OperationName];
  if (space === 'frees' || space === 'bounded' || space === 'none') return undefined;
  const claims = space === 'claim' || (canClaim && 'next' in request && request.next !== undefined);
  return claims ? { use: 'claim', expectedBytes } : { use: space, expectedBytes: 0 };
}

/** The demand of a command with these operations: that of the one which is refused first. */
export function strictest(demands: readonly (SpaceDemand | undefined)[]): SpaceDemand | undefined {
  const use = admittedUses.find((each) => demands.some((demand) => demand?.use === each));
  const expectedBytes = Math.max(0, ...demands.map((demand) => demand?.expectedBytes ?? 0));
  return use && { use, expectedBytes };
}

const [exemptByte, workByte, resultByte, firstClaimByte] = [0, 1, 2, 128];

/** The first byte of a relayed write. For a claim, it also has the rounded logarithm of `expectedBytes`. */
export function encodeDemand(demand: SpaceDemand | undefined): number {
  if (demand === undefined) return exemptByte;
  if (demand.use !== 'claim') return demand.use === 'work' ? workByte : resultByte;
  return firstClaimByte + Math.round(Math.log2(demand.expectedBytes + 1));
}

/** An unknown value is treated as new work, which is refused first. */
export function decodeDemand(byte = workByte): SpaceDemand | undefined {
  if (byte === exemptByte) return undefined;
  if (byte >= firstClaimByte)
    return { use: 'claim', expectedBytes: 2 ** (byte - firstClaimByte) - 1 };
  return { use: byte === resultByte ? 'result' : 'work', expectedBytes: 0 };
}

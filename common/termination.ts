/**
 * Whether a signal has asked this process to end. Its supervisor then allows only seconds, so closing skips the work that
 * the next start can do as well. Like a signal, this applies to the whole process, and cannot be undone.
 */
import { sharedAcrossCopies } from '../proto/copies.js';

const state = sharedAcrossCopies('termination', () => ({ hasSignal: false }));

export function noteTermination(): void {
  state.hasSignal = true;
}

export function isTerminating(): boolean {
  return state.hasSignal;
}

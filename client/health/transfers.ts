/**
 * Detects that a large message from or to a node is advancing. A connection counts only its total traffic, so this
 * subtracts the messages that were completed meanwhile. Otherwise any busy reader would suspend all timeouts.
 */
import { attemptMs, checkMs } from '../timing.js';

/** The allowance for the framing of a stream's message, and for a whole unary call with small messages. */
export const framingBytes = 128;
export const smallCallBytes = 1024;

export interface TransferSource {
  transferredBytes(id: string): number;
  /** Whether small messages have recently been delayed by other traffic. */
  isCongested(): boolean;
}

export interface Sample {
  readonly atMs: number;
  readonly bytes: number;
  /** When a transfer last advanced. */
  readonly transferMs: number;
}

export class Transfers {
  readonly #source: TransferSource;
  readonly #samples = new Map<string, Sample & { completedBytes: number }>();

  constructor(source: TransferSource) {
    this.#source = source;
  }

  noteCompleted(id: string, bytes: number): void {
    const sample = this.#samples.get(id);
    if (sample !== undefined) sample.completedBytes += bytes;
  }

  /** The calls of one check share a sample. */
  sample(id: string, nowMs: number): Sample {
    const last = this.#samples.get(id);
    if (last !== undefined && nowMs - last.atMs < checkMs / 2) return last;
    const bytes = this.#source.transferredBytes(id);
    const isRecent = last !== undefined && nowMs - last.atMs <= attemptMs;
    const hasAdvanced =
      isRecent && bytes - last.bytes > (this.#source.isCongested() ? 0 : last.completedBytes);
    const transferMs = hasAdvanced ? nowMs : (last?.transferMs ?? -Infinity);
    const sample = { atMs: nowMs, bytes, transferMs, completedBytes: 0 };
    this.#samples.set(id, sample);
    return sample;
  }

  forget(id: string): void {
    this.#samples.delete(id);
  }
}

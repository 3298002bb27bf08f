/** The exceptions for a large upload, which is costly to repeat at another node, and whose progress a proxy can hide. */
import { bytesPerMsMin, electionMsMax, largeUploadBytes, silenceMsMax } from '../timing.js';

/** A node's problem, as last observed. */
export interface Problem {
  /** Undefined if the node is silent. */
  readonly status: object | undefined;
  readonly sinceMs: number;
  readonly atMs: number;
}

export interface LargeUpload {
  /** The time that the upload takes on the slowest link. It extends the timeout. */
  readonly durationMs: number;
  /** Whether the upload should stay at its node in spite of this problem. */
  tolerates(problem: Problem): boolean;
  noteAbandoned(problem: Problem): void;
}

export class LargeUploads {
  /** When an upload was last taken from a silent node. */
  #abandonedMs = -Infinity;

  /** Returns undefined for a small upload. */
  begin(bytes: number, startMs: number, isNodeHealthy: () => boolean): LargeUpload | undefined {
    if (bytes < largeUploadBytes) return undefined;
    // If a second node also falls silent during an upload, the cause is probably the link.
    const toleratesSilence = startMs - this.#abandonedMs < silenceMsMax && isNodeHealthy();
    return {
      durationMs: bytes / bytesPerMsMin,
      tolerates({ status, sinceMs, atMs }) {
        if (status === undefined) return toleratesSilence;
        // An upload that has already taken as long as an election waits for one.
        return sinceMs - startMs >= electionMsMax && atMs - sinceMs < electionMsMax;
      },
      noteAbandoned: ({ status, atMs }) => {
        if (status === undefined) this.#abandonedMs = atMs;
      },
    };
  }
}

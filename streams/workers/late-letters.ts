/**
 * Keeps a retried dead letter that its handler takes for a duplicate.
 *
 * A handler can pass the offset of its delivery as the `sequence` of an append, and ignore STREAM_CONFLICT. A dead letter
 * arrives after later appends have raised the sequence, so that conflict does not show that it was ever appended.
 */
import { LogLogError } from '../../proto/errors.js';
import type { StreamService } from '../service/stream-service.js';

interface RunningLetter {
  readonly offset: string;
  /** The streams that have rejected the offset as a sequence. */
  readonly conflicts: Set<string>;
}

const running = new WeakMap<StreamService, Set<RunningLetter>>();

/** Another attempt would fail in the same way, and repeat the handler's other effects. */
const finalFailures = new WeakSet<object>();

export function isLateLetterFailure(error: unknown): boolean {
  return finalFailures.has(error as object);
}

export function noteSequenceConflict(service: StreamService, path: string, sequence: string): void {
  for (const { offset, conflicts } of running.get(service) ?? [])
    if (offset === sequence) conflicts.add(path);
}

/** Runs the handler of a dead letter, and rejects if it has ignored a conflict with a later sequence. */
export async function handleLetter(
  service: StreamService,
  offset: string,
  handle: () => unknown,
): Promise<void> {
  const letter: RunningLetter = { offset, conflicts: new Set() };
  const letters = running.get(service) ?? new Set();
  running.set(service, letters.add(letter));
  try {
    await handle();
  } finally {
    letters.delete(letter);
  }
  for (const path of letter.conflicts) {
    const { stream } = await service.perform('find', { path: await service.resolve(path) });
    if ((stream?.sequence ?? offset) <= offset) continue;
    const message = `the dead letter is kept, because stream ${path} has a later sequence than its offset; if its output is missing there, append that without sequence; then discard the dead letter`;
    const error = new LogLogError('STREAM_CONFLICT', message);
    finalFailures.add(error);
    throw error;
  }
}

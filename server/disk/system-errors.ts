/** Converts errors of the operating system to DiskError. */
import { DiskError } from './disk.js';

/** The result of an operation. A failure becomes a DiskError that names the operation. */
export async function attempt<T>(operation: string, result: Promise<T>): Promise<T> {
  try {
    return await result;
  } catch (error) {
    throw toDiskError(operation, error);
  }
}

export async function unlessMissing<T>(
  operation: string,
  result: Promise<T>,
): Promise<T | undefined> {
  try {
    return await result;
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined;
    throw toDiskError(operation, error);
  }
}

export function toDiskError(operation: string, error: unknown): DiskError {
  const code = codeOf(error);
  return new DiskError(code, `cannot ${operation}: ${code}`, error);
}

/** Not `instanceof Error`: under Jest, errors of Node.js belong to another realm. */
export function codeOf(error: unknown): string {
  const code = (error as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' ? code : 'UNKNOWN';
}

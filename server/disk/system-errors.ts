/** Converts errors of the operating system to DiskError. */
import { permissionAdvice } from '../../common/permission-advice.js';
import { quotaAdvice, systemCodeOf } from '../../common/system-codes.js';
import { DiskError } from './disk.js';

const adviceByCode: Readonly<Record<string, (error: unknown) => string>> = {
  EDQUOT: () => quotaAdvice,
  EACCES: permissionAdvice,
};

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
    if (systemCodeOf(error) === 'ENOENT') return undefined;
    throw toDiskError(operation, error);
  }
}

/** After a failed sync, the kernel may have discarded the data. That is a failed disk, even if the code is ENOSPC. */
export async function attemptSync(path: string, result: Promise<unknown>): Promise<void> {
  try {
    await result;
  } catch (error) {
    const code = systemCodeOf(error);
    throw new DiskError(code, `cannot sync ${path}: ${code}`, error, false);
  }
}

export function toDiskError(operation: string, error: unknown): DiskError {
  const code = systemCodeOf(error);
  const advice = code in adviceByCode ? `; ${adviceByCode[code]?.(error)}` : '';
  return new DiskError(code, `cannot ${operation}: ${code}${advice}`, error);
}

/** The codes of operating system errors, such as `ENOSPC`. */

/** EDQUOT as libuv reports it on Linux, on macOS and the BSDs, on illumos, and on AIX. */
const quotaErrnos: ReadonlySet<unknown> = new Set([-122, -69, -49, -88]);

/** The code of an errno that libuv has no name for, such as EDQUOT, depends on the call. */
const unnamed = /^(UNKNOWN$|Unknown system error )/;

/** Added to the error of a write that has exceeded a quota. */
export const quotaAdvice =
  'a quota is exceeded; raise it, and set volumeBytes (--volume-bytes) to its size, so that writes are refused in time';

/** Added to the error of a file that this process may not use. The disk is intact, and must not be replaced or emptied. */
export const ownerAdvice =
  "make this process's user the owner of the files (chown -R) and restart; a command that ran as root may have created them; if several users share them, let their group write them instead";

/** Not `instanceof Error`: under Jest, errors of Node.js belong to another realm. */
export function systemCodeOf(error: unknown): string {
  const { code, errno } = Object(error) as { code?: unknown; errno?: unknown };
  if (typeof code !== 'string') return 'UNKNOWN';
  return unnamed.test(code) && quotaErrnos.has(errno) ? 'EDQUOT' : code;
}

export function isNoSpaceCode(code: string): boolean {
  return code === 'ENOSPC' || code === 'EDQUOT';
}

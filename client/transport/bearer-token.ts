/** Validates bearer tokens before gRPC does: its error message would contain the token. */
import type { ErrorCode } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';

type TokenSource = string | (() => string);

/** Strips surrounding whitespace, such as the final newline of a token file. */
export function checkedTokenSource(source: TokenSource): TokenSource {
  if (typeof source === 'string') return checkedToken(source, 'INVALID_ARGUMENT');
  return () => {
    const token = source();
    // JavaScript callers return undefined to send no token.
    return token === undefined ? token : checkedToken(String(token), 'UNAUTHENTICATED');
  };
}

function checkedToken(text: string, code: ErrorCode): string {
  const token = text.trim();
  const index = token.search(/[^ -~]/);
  if (index < 0) return token;
  throw new LogLogError(
    code,
    `the token has an invalid character at position ${index + 1}; it must be one line of printable ASCII`,
  );
}

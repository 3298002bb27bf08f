/** Commands for the user to copy. Stored names must reach `loglog` unchanged, and the shell must run nothing else. */

/** The characters that would hide or reorder text, or end a pasted line. */
const invisible = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;

/** `loglog WORDS OPERANDS FLAGS`. Undefined if an operand cannot be an argument of a process. */
export function commandLine(
  words: string,
  operands: readonly string[],
  flags: readonly string[] = [],
): string | undefined {
  if (operands.some((operand) => /[\0\p{Surrogate}]/u.test(operand))) return undefined;
  const quoted = operands.map(shellWord);
  const resemblesFlag = operands.some((operand) => operand.startsWith('-'));
  return [
    'loglog',
    words,
    ...(resemblesFlag ? [...flags, '--', ...quoted] : [...quoted, ...flags]),
  ].join(' ');
}

/** For bash and zsh. Only invisible characters need more than the quoting of any POSIX shell. */
function shellWord(text: string): string {
  if (/^[\w./:@-]+$/.test(text)) return text;
  if (!invisible.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  const escaped = Array.from(new TextEncoder().encode(text), (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w ./:@-]/.test(character) ? character : `\\${byte.toString(8).padStart(3, '0')}`;
  });
  return `$'${escaped.join('')}'`;
}

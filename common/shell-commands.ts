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

/** A command in single quotes, which is the form that `withTarget` finds in a message. */
export function quotedCommand(
  words: string,
  operands: readonly string[],
  flags: readonly string[] = [],
): string {
  return `'${commandLine(words, operands, flags) ?? `loglog ${words} --help`}'`;
}

/** The commands that take `--data` or `--cluster` as their target. */
const clientCommand =
  /^(append|backup|cat|console|cursors|end|groups|health|jobs|keys|locks|logs|members|reclaim|status|streams|tail|transfer|trim|upgrade)$/;

/** A space and one result of `shellWord`. */
const argument = / (?:\$?'[^']*'(?:\\''[^']*')*|(?!\$)[^\s']+)/g;
const suggestion = new RegExp(`'loglog((?:${argument.source})+)'`, 'g');

/**
 * Adds `target`, which is shell text such as `--data /srv/copy`, to each quoted client command in a message. Nodes and
 * health checks write such advice without knowing how the user has reached them.
 */
export function withTarget(message: string, target: string): string {
  return message.replace(suggestion, (whole, rest: string) => {
    const words = (rest.match(argument) ?? []).map((word) => word.slice(1));
    const flagsEnd = words.includes('--') ? words.indexOf('--') : words.length;
    const isComplete = words
      .slice(0, flagsEnd)
      .some((word) => /^--(data|cluster|help)$/.test(word));
    if (isComplete || !clientCommand.test(words[0] ?? '')) return whole;
    return `'loglog ${words.toSpliced(flagsEnd, 0, target).join(' ')}'`;
  });
}

/** For bash and zsh. Only invisible characters need more than the quoting of any POSIX shell. */
export function shellWord(text: string): string {
  if (text === '') return '""';
  if (/^[\w,./:@-]+$/.test(text)) return text;
  if (!invisible.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  const escaped = Array.from(new TextEncoder().encode(text), (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w ./:@-]/.test(character) ? character : `\\${byte.toString(8).padStart(3, '0')}`;
  });
  return `$'${escaped.join('')}'`;
}

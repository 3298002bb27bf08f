/** Arguments that carry data are never read as files, so a command refuses one that was evidently meant as a file. */
import { stat } from 'node:fs/promises';
import { invalid } from './command-options.js';
import { shellText } from './suggested-command.js';

/**
 * Returns the path if the argument names an existing file, pipe or device, also as `@path` in the manner of curl. The name
 * of a directory is ordinary text, because no command could store its contents.
 */
export async function fileNamedBy(argument: string): Promise<string | undefined> {
  for (const path of argument.startsWith('@') ? [argument, argument.slice(1)] : [argument]) {
    const stats = await stat(path).catch(() => undefined);
    if (stats?.isDirectory() === false) return path;
  }
  return undefined;
}

/**
 * Throws CONFIG_INVALID if an argument names a file, or if the only one is `-`. `fileSyntax` is how the command reads a
 * file. The advice edits the user's command instead of quoting a new one, so that its other flags still apply.
 */
export async function checkNoFileNames(
  texts: readonly string[],
  fileSyntax: '--file' | '<',
): Promise<void> {
  const literally = (text: string): string =>
    `to append the text itself, omit the argument and pipe it in: echo ${shellText([text])} | loglog ...`;
  if (texts.length === 1 && texts[0] === '-')
    throw invalid(
      `nothing was appended; to read standard input, omit the argument '-'; ${literally('-')}`,
    );
  for (const text of texts) {
    const path = await fileNamedBy(text);
    if (path === undefined) continue;
    throw invalid(
      `nothing was appended, because the argument '${text}' names a file; ` +
        `to append its contents, replace the argument with ${fileSyntax} ${shellText([path])}; ${literally(text)}`,
    );
  }
}

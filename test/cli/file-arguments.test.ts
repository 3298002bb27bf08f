/** Commands refuse to store the name of a file in place of its contents. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { appendCommand } from '../../cli/commands/append.js';
import { checkArgument } from '../../cli/commands/records/key-input.js';
import { keysCommand } from '../../cli/commands/records/keys.js';
import { appendSubcommand } from '../../cli/commands/streams/stream-data.js';
import { checkNoFileNames } from '../../cli/shared/file-arguments.js';
import { shellText } from '../../cli/shared/suggested-command.js';
import { temporaryDirectory } from '../support/temporary.js';

const directory = await temporaryDirectory(t);
const file = join(directory, 'my events.ndjson');
await writeFile(file, '{"n":1}\n');

/** No node listens there, so a command that accepts its arguments fails with another error. */
const nowhere = ['--cluster', '127.0.0.1:1', '--timeout', '100ms'];

t.test('every command that takes data refuses a file name before it connects', async (t) => {
  const quoted = shellText([file]);
  for (const [command, words, advice] of [
    [appendCommand, [], `with --file ${quoted};`],
    [appendSubcommand, ['notes', '--create', 'text/plain'], `with < ${quoted};`],
    [keysCommand, ['set', 'a'], 'with < FILE;'],
    [keysCommand, ['set', 'a', '--text'], 'KEY --text'],
    [keysCommand, ['set', 'a', '--bytes'], 'KEY --bytes'],
  ] as const) {
    const run = (argument: string) =>
      command().parseAsync([...words, argument, ...nowhere], { from: 'user' });
    for (const argument of [file, `@${file}`])
      await t.rejects(run(argument), { code: 'CONFIG_INVALID', message: advice });
    await t.rejects(run('-'), { code: 'CONFIG_INVALID', message: 'to read standard input, omit' });
  }
  await t.rejects(checkNoFileNames(['first', file], '--file'), /names a file/);
});

t.test('other text is accepted', async (t) => {
  const texts = [directory, `${file}.missing`, '', '@', '@ada', 'x'.repeat(100_000)];
  await t.resolves(checkNoFileNames([...texts, '-'], '--file'));
  for (const text of texts) await t.resolves(checkArgument(text, { text: true }));
});

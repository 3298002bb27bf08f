/** The input of `loglog streams append` for a JSON stream. */
import { Readable } from 'node:stream';
import t from 'tap';
import { entriesOf } from '../../cli/shared/frames.js';
import { messagesOf } from '../../cli/commands/streams/stream-messages.js';
import { entryBytesMax } from '../../proto/limits.js';

/** The batches, followed by the error if there is one. */
async function read(input: string | Buffer): Promise<string[]> {
  const found: string[] = [];
  const lines = entriesOf(Readable.from([Buffer.from(input)]), { type: 'text' });
  try {
    for await (const batch of messagesOf(lines)) found.push(batch.toString());
  } catch (error) {
    found.push((error as Error).message);
  }
  return found;
}

t.test('lines end in LF, CRLF or CR', async (t) => {
  for (const end of ['\n', '\r\n', '\r']) {
    const input = ['\ufeff{"a": "é"}', '', '[1, 2]', '3', ''].join(end);
    t.same(await read(input), ['[{"a": "é"}]', '[[1, 2]]', '[3]']);
    t.match((await read(`${input}x`)).at(-1), /^line 5 .* only the lines before it were appended$/);
  }
  t.same(await read('{"a":\r1}\n'), ['[{"a":\r1}]'], 'a CR within a message is white space');
});

t.test('an error names the cause and the remedy', async (t) => {
  const cases: [string | Buffer, RegExp][] = [
    [JSON.stringify([{ a: 1 }], null, 2), /array does not end .* jq -c '\.\[\]'/],
    ['[{"a": "]\\""},\n{"a": 2}]', /array does not end/],
    [JSON.stringify({ a: 1 }, null, 2), /object does not end .* jq -c \./],
    ['{"a": 1},\n{"a": 2}', /remove the comma/],
    ["{'a': 1}", /double quotes/],
    [Buffer.from('"é"', 'latin1'), /convert the input to UTF-8/],
    [Buffer.from('"a"\n', 'utf16le'), /convert the input to UTF-8/],
    [Buffer.alloc(entryBytesMax + 2, '1\r'), /exceeds the limit .* ending in LF/],
  ];
  for (const [input, cause] of cases) {
    const [message = '', ...rest] = await read(input);
    t.match(message, cause);
    t.match(message, /^line 1 .*; nothing was appended$/);
    t.same(rest, []);
  }
});

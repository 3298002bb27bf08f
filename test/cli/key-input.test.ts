import t from 'tap';
import { parseValue } from '../../cli/commands/records/key-input.js';

const parse = (input: string | Buffer) => parseValue(Buffer.from(input), 'json');

t.test('a number that changes is rejected', async (t) => {
  for (const text of [
    '1234567890123456789',
    '-9007199254740993',
    '1e999',
    '1e-999',
    '0.12345678901234567890123',
  ])
    t.throws(() => parse(`{"a\\\\":\n [${text}]}`), /line 2, column 3 .*--text/, text);
  for (const text of [
    '9007199254740992',
    '1.10',
    '-0.0',
    '1E+21',
    '0.0000001',
    '"\\"1234567890123456789"',
  ])
    t.equal(parse(text), JSON.parse(text), text);
});

t.test('a syntax error has a position, and does not show the value', async (t) => {
  for (const [text, cause] of [
    ['{\r\n "é": 1,\r\n}', 'trailing comma at line 2, column 8'],
    ['\ufeff[1,]', 'trailing comma at line 1, column 3'],
    ['{secret: 1}', 'unexpected character at line 1, column 2'],
    ['"secret', 'unexpected end at line 1, column 8'],
  ] as const)
    t.throws(() => parse(text), {
      message: `the value is not JSON: ${cause}; to store a string, add --text`,
    });
});

t.test('a byte order mark is honored, and another encoding is named', async (t) => {
  const text = '["é"]\r\n';
  const wide = Buffer.from(`\ufeff${text}`, 'utf16le');
  for (const bytes of [Buffer.from(`\ufeff${text}`), wide, Buffer.from(wide).swap16()]) {
    t.same(parse(bytes), ['é']);
    t.equal(parseValue(bytes, 'text'), text);
  }
  for (const encoding of ['latin1', 'utf16le'] as const)
    for (const format of ['json', 'text'] as const)
      t.throws(() => parseValue(Buffer.from(text, encoding), format), /another encoding.*UTF-8/);
  t.equal(parse('"\ufffd"'), '\ufffd');
});

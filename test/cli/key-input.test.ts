import t from 'tap';
import { parseValue } from '../../cli/commands/records/key-input.js';

const parse = (input: string | Buffer) => parseValue(Buffer.from(input), 'json');

t.test('a number that changes causes a warning', async (t) => {
  for (const text of [
    '1234567890123456789',
    '-9007199254740993',
    '1e999',
    '1e-999',
    '0.12345678901234567890123',
  ])
    t.match(parse(`{"a\\\\":\n [${text}]}`).warning, /line 2, column 3 .*--text/, text);
  for (const text of [
    '9007199254740992',
    '1.10',
    '-0.0',
    '1E+21',
    '0.0000001',
    '"\\"1234567890123456789"',
  ])
    t.equal(parse(text).warning, undefined, text);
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

t.test('another encoding is named', async (t) => {
  for (const text of ['\ufeff{}', '{}']) {
    t.throws(() => parse(Buffer.from(text, 'utf16le')), /UTF-16; convert/);
    t.throws(() => parse(Buffer.from(text, 'utf16le').swap16()), /UTF-16; convert/);
  }
  t.throws(() => parse(Buffer.from('"é"', 'latin1')), /not UTF-8; convert/);
  t.match(parseValue(Buffer.from('hi', 'utf16le'), 'text').warning, /looks like UTF-16/);
  t.same(parse('\ufeff[1]\r\n').value, [1]);
});

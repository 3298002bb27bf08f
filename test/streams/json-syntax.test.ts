/** The JSON validator accepts exactly what `JSON.parse` accepts. */
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { asArray, messagesIn } from '../../streams/state/json-messages.js';
import { Rejected } from '../../streams/state/rejected.js';
import { fc, runs } from '../support/seeds.js';

function agrees(text: string): boolean {
  const bytes = Buffer.from(text);
  let expected: unknown[] | undefined;
  try {
    expected = [JSON.parse(bytes.toString())].flat();
  } catch {
    expected = undefined;
  }
  try {
    return isDeepStrictEqual(JSON.parse(asArray(messagesIn(bytes)).toString()), expected);
  } catch (error) {
    return error instanceof Rejected && expected === undefined;
  }
}

const token = fc.constantFrom(
  ...'[]{},:"\\/-+.01eEu \n\t\f\0\x1f\x7f\ufeffé'.split(''),
  '',
  '"a"',
  '"a":',
  'true',
  'null',
  '\\u12aF',
  '\\u12',
);
const options = { numRuns: runs(2000, 100_000) };

t.test('for sequences of tokens', async (t) => {
  const texts = fc.array(token, { maxLength: 6 }).map((tokens) => tokens.join(''));
  t.doesNotThrow(() => fc.assert(fc.property(texts, agrees), options));
});

t.test('for valid documents, and the same with one edit', async (t) => {
  const property = fc.property(
    fc.jsonValue({ maxDepth: 3 }),
    fc.nat(1),
    fc.nat(),
    fc.nat(1),
    token,
    (value, indent, place, removed, inserted) => {
      const text = JSON.stringify(value, null, indent);
      const at = place % (text.length + 1);
      return agrees(text) && agrees(text.slice(0, at) + inserted + text.slice(at + removed));
    },
  );
  t.doesNotThrow(() => fc.assert(property, options));
});

t.test('at any depth, unless a limit is given', async (t) => {
  const deep = Buffer.from('['.repeat(100_000) + ']'.repeat(100_000));
  t.equal(messagesIn(deep).length, deep.length - 1);
  t.throws(() => messagesIn(deep, 99_999), /depth limit of 99999/);
});

t.test('errors name the character and its position', async (t) => {
  t.throws(() => messagesIn(Buffer.from('[1,]')), /unexpected '\]' at byte 3/);
  t.throws(() => messagesIn(Buffer.from('[\u00a01]')), /unexpected U\+00A0 at byte 1/);
  t.throws(() => messagesIn(Buffer.from('{"a"')), /unexpected end of input at byte 4/);
});

import t from 'tap';
import type { StreamMatch, StreamPlace } from '../../console/backend/console-messages.js';
import type { SearchedPage } from '../../console/backend/stream-search.js';
import { searchPages } from '../../console/backend/stream-search.js';
import { TextFinder } from '../../console/backend/text-finder.js';
import { asJson, asText } from '../../console/web/data-formats.js';
import { fc, runs } from '../support/seeds.js';

const matchesOf = (text: string, data: Buffer): string[] =>
  [...new TextFinder(text).matchesIn(data)].map(({ at, excerpt }) => `${at} ${excerpt.match}`);

t.test('text is literal, ignores case, and has byte positions in binary data', async (t) => {
  t.same(matchesOf('über.*', Buffer.from('Überall\nÜBER.*')), ['9 ÜBER.*']);
  t.same(matchesOf('привет', Buffer.from('ПРИВЕТ')), ['0 ПРИВЕТ']);
  t.same(matchesOf('a\u001b', Buffer.of(0xff, 0xc3, 0x41, 0x1b)), ['2 A\\u001b']);
});

t.test('case is ignored for letters of three bytes', async (t) => {
  t.same(matchesOf('việt', Buffer.from('VIỆT')), ['0 VIỆT']);
  t.same(matchesOf('Ἀθῆναι', Buffer.from('ἀθῆναι')), ['0 ἀθῆναι']);
});

t.test('text matches its JSON escapes, which can also be searched for', async (t) => {
  const lines = [
    'M\\u00DCller',
    'müller',
    '\\ud83d\\ude00 \\ud83d',
    'a\\/\\"b',
    'C:\\\\u00fc\\new',
  ];
  const data = Buffer.from(lines.join('\n'));
  t.same(matchesOf('müller', data), [`0 ${lines[0]}`, '12 müller']);
  t.same(matchesOf('😀', data), ['20 \\ud83d\\ude00']);
  t.same(matchesOf('a/"b', data), [`40 ${lines[3]}`]);
  t.same(matchesOf('\\new', data), ['56 \\new']);
  t.same(matchesOf('\\ü', data), [], 'an escaped backslash starts no escape');
});

t.test('any text is found in JSON that is restricted to ASCII', async (t) => {
  const property = fc.property(fc.string({ unit: 'binary', minLength: 1 }), (text) => {
    const json = JSON.stringify(text).replace(
      /[^ -~]/g,
      (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    return matchesOf(text, Buffer.from(json)).length > 0;
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: runs(200, 20_000) }));
});

t.test('text that was copied from the page matches the stored bytes', async (t) => {
  const data = Buffer.from('{"a" : 1,"b":[2]} concatenate\nline \u001b[0m');
  t.same(matchesOf('   "a": 1,   "b": [ ', data), ['1 "a" : 1,"b":[']);
  t.same(matchesOf('nate line', data), ['25 nate\\nline']);
  t.same(matchesOf(asText(data.subarray(-4)), data), ['35 \\u001b[0m']);
  t.same(
    [' cat ', 'con cat', 'nateline'].flatMap((text) => matchesOf(text, data)),
    [],
  );
  const property = fc.property(fc.json(), fc.nat(5), (json, first) => {
    const lines = (asJson(Buffer.from(json)) ?? '').split('\n');
    const copied = lines
      .slice(first % lines.length)
      .join(' ')
      .slice(0, 256);
    return matchesOf(copied, Buffer.from(json)).length > 0;
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: runs(200, 20_000) }));
});

t.test('the spacing and the escapes of JSON are ignored together', async (t) => {
  const data = Buffer.from('{"order": 4711, "city": "M\\u00fcnchen"}');
  t.same(matchesOf('"order":4711', data), ['1 "order": 4711']);
  for (const text of ['"city":"München"', '"city": "München"', '"city" : "München"'])
    t.same(matchesOf(text, data), ['16 "city": "M\\u00fcnchen"'], text);
  t.same(matchesOf('"name": "zoë"', Buffer.from('{"name":"zo\\u00eb"}')), ['1 "name":"zo\\u00eb"']);
  t.same(matchesOf('"order":4712', data), []);
});

/** The offset of a page is its position in the stream. */
async function* pagesOf(data: Buffer, from: number, bytes: number): AsyncGenerator<SearchedPage> {
  for (let at = from; at < data.length; at += bytes)
    yield { from: String(at), data: data.subarray(at, at + bytes) };
}

t.test('a match at the start of a page opens that page', async (t) => {
  const pages = pagesOf(Buffer.from('0123456789 needle   '), 0, 10);
  const matches: StreamMatch[] = [];
  for await (const progress of searchPages(pages, new TextFinder('needle'), { from: '0', at: 0 }))
    matches.push(...progress.matches);
  t.has(matches, [{ from: '10', at: 0 }]);
});

t.test('each match is found once, wherever pages and searches end', async (t) => {
  const matching = ['Größe', 'x GRÖßE y', 'Gr\\u00f6\\u00dfe', '\\\\\\u0047röße'];
  const lines = fc.array(fc.constantFrom(...matching, 'grö', 'ße', 'gr\\\\u00f6ße', ''), {
    maxLength: 400,
    size: 'max',
  });
  const property = fc.asyncProperty(
    lines,
    fc.integer({ min: 1, max: 300 }),
    fc.integer({ min: 20, max: 5000 }),
    async (texts, pageBytes, bytesMax) => {
      const data = Buffer.from(texts.join('\n'));
      const matches: StreamMatch[] = [];
      let next: StreamPlace = { from: '0', at: 0 };
      for (let state = 'running'; state !== 'complete';) {
        const pages = pagesOf(data, Number(next.from), pageBytes);
        for await (const progress of searchPages(pages, new TextFinder('größe'), next, bytesMax)) {
          matches.push(...progress.matches);
          ({ next, state } = progress);
        }
      }
      const starts = matches.map(({ from, at }) => Number(from) + at);
      return (
        starts.length === texts.filter((text) => matching.includes(text)).length &&
        new Set(starts).size === starts.length &&
        starts.every((start) =>
          /^[x \\]*(g|u0047)r/i.test(data.toString('utf8', start, start + 10)),
        )
      );
    },
  );
  await t.resolves(fc.assert(property, { numRuns: runs(25, 2000) }));
});

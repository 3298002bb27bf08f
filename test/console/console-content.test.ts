import { gzipSync } from 'node:zlib';
import t from 'tap';
import { assets } from '../../console/backend/assets.js';
import { kindOf } from '../../common/data-kind.js';
import type { LogRow, NodeRow, Overview } from '../../console/backend/console-messages.js';
import { asJson, asText, hexDump } from '../../console/web/data-formats.js';
import type { RateHistory } from '../../console/web/rate-history.js';
import { historySeconds, withOverview } from '../../console/web/rate-history.js';
import { fc } from '../support/seeds.js';
import { readText } from '../project/repository.js';

function overviewOf(node: Partial<NodeRow>, log: Partial<LogRow>, timeMs = 1000): Overview {
  return {
    timeMs,
    term: 1,
    faultTolerance: '',
    findings: [],
    nodes: [{ id: 'n1', role: 'leader', ...node }],
    logs: [
      {
        name: 'orders',
        state: 'ready',
        leader: 'n1',
        commitOffset: 0,
        bytes: 0,
        replicas: [],
        retention: {},
        ...log,
      },
    ],
  };
}

t.test('the bundle is below 150 KB gzipped and includes the licences', async (t) => {
  const bytes = [...assets.values()].reduce((sum, { text }) => sum + gzipSync(text).length, 0);
  t.ok(bytes < 150_000, `${bytes} bytes`);
  for (const name of ['preact', 'uplot']) {
    t.ok(assets.get('app.js')?.text.includes(readText(`node_modules/${name}/LICENSE`)), name);
  }
});

t.test('runbooks refer only to what the console serves', async (t) => {
  const broken = [...assets]
    .filter(([name]) => name.startsWith('runbooks/'))
    .flatMap(([name, { text }]) =>
      [...text.matchAll(/ (?:href|src)="([^"]*)"/g)].map(
        ([, link = '']) => new URL(link, `http://node/${name}`),
      ),
    )
    .filter(({ host, pathname, hash }) => {
      const target = host === 'node' ? assets.get(pathname.slice(1) || 'index.html') : undefined;
      return (
        target === undefined || (hash !== '' && !target.text.includes(` id="${hash.slice(1)}"`))
      );
    });
  t.same(broken.map(String), []);
});

t.test('rates follow the counters, ignore restarts, and have a bounded history', async (t) => {
  let history: RateHistory | undefined;
  for (let second = 0; second < 400; second += 1) {
    const node = { commits: 10 * second, commitMicros: 25_000 * second };
    history = withOverview(
      overviewOf(node, { commitOffset: 500 * second }, 1000 * second),
      history,
    );
  }
  t.equal(history?.samples.length, historySeconds);
  t.hasStrict(history?.samples.at(-1), { bytesPerSecond: 500, commitMs: 2.5, syncMs: null });
  const restarted = overviewOf({ commits: 1, commitMicros: 1 }, {}, 400_000);
  t.hasStrict(withOverview(restarted, history).samples.at(-1), {
    bytesPerSecond: 0,
    commitMs: null,
  });
});

t.test('formats preserve the data and reveal control characters', async (t) => {
  fc.assert(
    fc.property(
      fc.json({ stringUnit: 'binary' }),
      (json) => JSON.stringify(JSON.parse(asJson(Buffer.from(json)) ?? '')) === json,
    ),
  );
  t.equal(
    asJson(Buffer.from('{"id":12345678901234567890,"a":[]}')),
    '{\n  "id": 12345678901234567890,\n  "a": []\n}',
  );
  const deep = `${'['.repeat(2000)}1,2${']'.repeat(2000)}`;
  t.equal(asJson(Buffer.from(deep))?.split('\n').length, 33, 'only 16 levels are indented');
  t.equal(asJson(Buffer.from('{"cut":')), undefined);
  t.equal(asText(Buffer.from('a\u202eb\0\n')), 'a\\u202eb\\u0000\n');
  t.match(hexDump(Buffer.from('A\0'), 256), /^000100 {2}41 00 +A\.$/);
});

t.test('JSON, text and binary data are told apart', async (t) => {
  const cases = {
    json: ['{"a":1}', ' [1,\n2]\n', '{"a":1}\r\n{"a":2}\r\n', '\ufeff{}', '{}\n'.repeat(30_000)],
    text: ['', '42', '[info] started', '{"cut":', '{}\nplain', '\u001b[31mGrüße\u001b[0m\t✓'],
    binary: ['a\0b', '\u0008\u0001\u0012\u0003tea', Buffer.of(0x89, 0x50), Buffer.of(0x61, 0xc3)],
  };
  for (const [kind, samples] of Object.entries(cases)) {
    t.same(
      samples.map((sample) => kindOf(Buffer.from(sample))),
      samples.map(() => kind),
    );
  }
  const noExcerptIsBinary = fc.property(
    fc.string({ unit: 'grapheme' }),
    fc.nat(40),
    fc.nat(40),
    (text, from, length) =>
      kindOf(Buffer.from(text).subarray(from, from + length), true) !== 'binary',
  );
  t.doesNotThrow(() => fc.assert(noExcerptIsBinary));
});

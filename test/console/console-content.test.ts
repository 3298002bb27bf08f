import { gzipSync } from 'node:zlib';
import t from 'tap';
import { assets } from '../../console/backend/assets.js';
import { kindOf } from '../../common/data-kind.js';
import { problemsOf } from '../../console/backend/cluster-problems.js';
import type { LogRow, NodeRow, Overview } from '../../console/backend/console-messages.js';
import { asJson, asText, hexDump } from '../../console/web/data-formats.js';
import type { RateHistory } from '../../console/web/rate-history.js';
import { historySeconds, withOverview } from '../../console/web/rate-history.js';
import { fc } from '../harness/seeds.js';
import { readText } from '../project/repository.js';

function overviewOf(node: Partial<NodeRow>, log: Partial<LogRow>, timeMs = 1000): Overview {
  return {
    timeMs,
    term: 1,
    problems: [],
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

t.test('each problem is detected and names a runbook that exists', async (t) => {
  t.same(problemsOf(overviewOf({}, {})), []);
  t.same(problemsOf(overviewOf({}, { state: 'creating', leader: undefined })), []);
  const space = { reclaims: true, logBytes: 0, liveBytes: 0, reclaimableBytes: 2 ** 30 };
  const withSpare = (spareBytes: number): Overview =>
    overviewOf({}, { space: { ...space, spareBytes }, liveBytesOnDisk: 2 ** 30 });
  t.same(problemsOf(withSpare(0.76 * 2 ** 30)), []);
  t.same(problemsOf(overviewOf({}, { space: { ...space, reclaims: false, heldBy: 'off' } })), []);
  const cases: Record<string, Overview> = {
    'Low spare disk space: orders': withSpare(0.74 * 2 ** 30),
    'Streams refuse appends: orders': withSpare(2 ** 20),
    'Disk space is not being reclaimed: orders': overviewOf(
      {},
      { space: { ...space, heldBy: 'a cursor' } },
    ),
    'Node unreachable: n1': overviewOf({ role: 'unreachable' }, {}),
    'Disk full: n1': overviewOf({ stalled: 'full', diskFreeBytes: 0, diskTotalBytes: 100 }, {}),
    'Low disk space: n1': overviewOf({ diskFreeBytes: 9, diskTotalBytes: 100 }, {}),
    'Certificate expired: n1': overviewOf({ certificateExpiryMs: 999 }, {}),
    'Certificate expires soon: n1': overviewOf({ certificateExpiryMs: 86_400_000 }, {}),
    'Node not admitted: n1': overviewOf({ admitted: false }, {}),
    'Node has no zone: n1': overviewOf({ lacksZone: true }, {}),
    'Quorum depends on one zone: orders': overviewOf({}, { zoneProblem: 'zone a' }),
    'Corrupt data was repaired: n1': overviewOf({ repairedBytes: 1 }, {}),
    'No leader: orders': overviewOf({}, { state: 'no leader' }),
    'Replica failed: orders': overviewOf({}, { replicas: [{ node: 'n1', problem: 'corrupt' }] }),
    'Replication is behind: orders': overviewOf(
      {},
      { replicas: [{ node: 'n1', lagBytes: 2 ** 27 }] },
    ),
    'Archiving fails: orders': overviewOf({}, { archive: { problem: 'denied' } }),
    'Retention settings differ: orders': overviewOf({}, { retentionProblem: 'n2' }),
    'Archive is behind: orders': overviewOf({}, { archive: { lagMs: 3_600_000 } }),
  };
  for (const [title, overview] of Object.entries(cases)) {
    const problems = problemsOf(overview);
    t.same(
      problems.map((problem) => problem.title),
      [title],
    );
    const [, page, anchor] =
      /^docs\/operations\/(.+)\.md#(.+)$/.exec(problems[0]?.runbook ?? '') ?? [];
    t.ok(
      assets.get(`runbooks/${page}.html`)?.text.includes(` id="${anchor}">`),
      `${page}#${anchor}`,
    );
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

import t from 'tap';
import type { LatencyMs } from '../../../cli/commands/bench/measurement.js';
import { chartOf } from '../../../bench/chart.js';
import { intervalOf } from '../../../bench/compare/interval.js';
import { ratioTable } from '../../../bench/compare/ratios.js';
import type { ContenderName } from '../../../bench/contender.js';
import { parseSummary } from '../../../bench/peers/etcd-tool.js';
import { doubtsAbout, reportOf } from '../../../bench/report.js';
import { median, pairedRatio, ratioText } from '../../../bench/ratio.js';
import { summarize } from '../../../bench/results.js';
import type { Sample } from '../../../bench/run.js';
import { inTurns, rotated } from '../../../bench/run.js';
import { ratioIn, tableOf } from '../../../bench/tables/layout.js';
import { workloads } from '../../../bench/workloads.js';
import { seededRandom } from '../../../testing/seeded-random.js';

const chosen = workloads.filter(({ name }) => name === '100B-1' || name === 'tail');

function latency(p50: number): LatencyMs {
  return { p50, p90: 2 * p50, p99: 3 * p50, p999: 4 * p50, max: 5 * p50 };
}

function sample(workload: string, contender: ContenderName, entries: number, p50: number): Sample {
  const measured = { entries, seconds: 2, latencyMs: latency(p50) };
  return { workload, contender, measured, driverCores: 0.5, idleCores: 0 };
}

const samples = [
  sample('100B-1', 'loglog', 2000, 1),
  sample('100B-1', 'etcd', 500, 4),
  sample('100B-1', 'loglog', 6000, 3),
  sample('100B-1', 'etcd', 700, 5),
  sample('100B-1', 'loglog', 4000, 2),
  sample('100B-1', 'etcd', 100, 3),
  sample('tail', 'loglog', 10, 0.4),
  sample('tail', 'jetstream', 10, 0.2),
  { ...sample('100B-1', 'loglog', 20, 50), isCold: true },
];

t.test('a median is the value in the middle, or between the two there', async (t) => {
  t.equal(median([10, 9, 100]), 10);
  t.equal(median([4, 1, 3, 2]), 2.5);
  t.throws(() => median([]));
});

t.test('who comes first changes from round to round', async (t) => {
  const orders = [0, 1, 2, 3].map((round) => rotated(['a', 'b', 'c'], round).join(''));
  t.same(orders, ['abc', 'bca', 'cab', 'abc']);
});

t.test('turns alternate, and each side keeps its results without the warm-up', async (t) => {
  let turns = 0;
  const results = await inTurns(
    ['a', 'b'],
    { rounds: 2, warmUpRounds: 1, pause: async () => {} },
    async (side) => `${side}${(turns += 1)}`,
  );
  t.same(results, [
    ['a4', 'a5'],
    ['b3', 'b6'],
  ]);
});

t.test('results are medians of rounds, without the cold turn', async (t) => {
  const [appends] = summarize(chosen, samples).workloads;
  t.match(appends?.loglog, {
    rounds: 3,
    entriesPerSecond: 2000,
    megabytesPerSecond: 0.2,
    coldEntriesPerSecond: 10,
    latencyMs: latency(2),
  });
  t.equal(appends?.etcd?.entriesPerSecond, 250);
  t.notOk(appends !== undefined && 'redis' in appends, 'who was not measured is not there');
});

t.test('ratios pair the rates of a round, or the median latencies of the tail', async (t) => {
  const [appends, tail] = summarize(chosen, samples).workloads;
  t.same(appends?.ratios, { etcd: { median: 6000 / 700, min: 4, max: 40 } });
  t.same(tail?.ratios, { jetstream: { median: 2, min: 2, max: 2 } });
});

t.test('the report names a contender that was limited by its driver', async (t) => {
  const limited = { ...sample('tail', 'etcd', 10, 1), driverCores: 0.95, idleCores: 0.9 };
  t.same(doubtsAbout(summarize(chosen, [...samples, limited])), [
    'tail: etcd may be limited by its driver',
  ]);
});

t.test('the report shows where LogLog is behind, and who is missing', async (t) => {
  const contender = (name: ContenderName) => ({
    contender: {
      name,
      notes: `notes on ${name}`,
      version: async () => '1',
      start: () => Promise.reject(new Error('nobody starts it')),
    },
    version: '1',
  });
  const report = reportOf(summarize(chosen, samples), {
    contenders: [contender('loglog'), contender('etcd'), contender('jetstream')],
    missing: ['redis'],
    machine: 'a machine',
    command: 'a command',
    date: new Date(0),
    rounds: 3,
    turnSeconds: 2,
    coldSeconds: 2,
    warmUpSeconds: 4,
  });
  const lines = report.split('\n');
  t.ok(lines.includes('| LogLog ÷ | etcd | JetStream |'));
  t.ok(lines.includes('| `100B-1` | 8.57 (4.00–40) | – |'), report);
  t.ok(lines.includes('| `tail` | – | **2.00 (2.00–2.00)** |'));
  t.ok(lines.includes('| `100B-1` | 2,000; 2.00/6.00 | 250; 4.00/12 | – |'));
  t.match(report, '- **Redis** was not installed.');
  t.match(report, '- **etcd** (1): notes on etcd');
});

t.test("what etcd's tool prints is understood, whole or not", async (t) => {
  const summary = `
Summary:
  Total:\t2.5000 secs.
  Slowest:\t0.0300 secs.
  Fastest:\t1e-05 secs.
  Requests/sec:\t40.0000

Latency distribution:
  50% in 0.0010 secs.
  90% in 0.0020 secs.
`;
  t.match(parseSummary(summary), {
    seconds: 2.5,
    latencyMs: { p50: 1, p90: 2, p99: 30, p999: 30, max: 30 },
  });
  t.throws(() => parseSummary(`${summary}\nError distribution:\n  [3]\ttimed out\n`));
  t.throws(() => parseSummary('command not found'));
});

t.test('commits are compared round by round, and so are layers', async (t) => {
  const current = { tail: [3, 4, 6], append: [100, 200, 400], submit: [50, 20, 100] };
  const baseline = { tail: [1, 1, 2], append: [200, 100, 100] };
  t.same(ratioTable(current, baseline, 'old').slice(2), [
    '| `tail` | 4.00 ms (3.00–6.00) | 1.00 ms (1.00–2.00) | **3.30 [2.19, 4.99]** |',
    '| `append` | 200 (100–400) | 100 (100–200) | 1.59 [0.11, 21.99] |',
    '| `submit` | 50 (20–100) | – | – |',
    '| `submit` ÷ `append` | 0.25 (0.10–0.50) | – | – |',
  ]);
});

t.test('the confidence interval contains the true ratio in 95 % of all runs', async (t) => {
  const random = seededRandom(1);
  const noise = () =>
    Array.from({ length: 12 }, () => random.fraction()).reduce((a, b) => a + b) - 6;
  for (const rounds of [2, 5, 12]) {
    const runs = Array.from({ length: 2000 }, () =>
      intervalOf(Array.from({ length: rounds }, () => 1.2 * Math.exp(0.1 * noise()))),
    );
    const share = runs.filter((run) => run && run.min < 1.2 && 1.2 < run.max).length / runs.length;
    t.ok(share > 0.935 && share < 0.965, `${rounds} rounds: ${share}`);
  }
  t.equal(intervalOf([1.2]), undefined);
});

t.test(
  'the interval of a median holds in at least 95 % of all runs, despite outliers',
  async (t) => {
    const random = seededRandom(1);
    const figure = () => 1.2 * Math.exp(Math.tan(3 * (random.fraction() - 0.5)));
    for (const rounds of [6, 9, 31]) {
      const ones = Array.from({ length: rounds }, () => 1);
      const runs = Array.from({ length: 2000 }, () => pairedRatio(ones.map(figure), ones));
      const share =
        runs.filter((run) => run && run.min < 1.2 && 1.2 < run.max).length / runs.length;
      t.ok(share > 0.945 && share < 0.985, `${rounds} rounds: ${share}`);
    }
    t.equal(ratioText(pairedRatio([0.9, 1.1, 1.2], [1, 1, 1])), 'level: 1.10 (0.90–1.20)');
    t.equal(ratioText({ median: 0.51, min: 0.41, max: 1.08 }), 'inconclusive: 0.51 (0.41–1.08)');
    t.equal(ratioText({ median: 1.1, min: 0.9, max: 1.3 }), 'inconclusive: 1.10 (0.90–1.30)');
    t.equal(ratioText({ median: 1.1, min: 1.05, max: 1.2 }), '1.10 (1.05–1.20)');
    t.equal(pairedRatio([1, 2], [1]), undefined);
  },
);

t.test('the control includes 1 although each process has a speed of its own', async (t) => {
  const random = seededRandom(1);
  const noise = () =>
    Math.exp(
      0.1 * (Array.from({ length: 12 }, () => random.fraction()).reduce((a, b) => a + b) - 6),
    );
  const turnsOf = (count: number, speed = noise()) =>
    Array.from({ length: count }, () => speed * noise());
  const shareOf = (measure: () => { min: number; max: number } | undefined) =>
    Array.from({ length: 1000 }, measure).filter((ratio) => ratio && ratio.min < 1 && 1 < ratio.max)
      .length / 1000;
  const run = () => ({ row: { loglog: turnsOf(4), control: turnsOf(4) } });
  const overRuns = shareOf(() =>
    ratioIn(Array.from({ length: 5 }, run), 'row', 'loglog', 'control'),
  );
  t.ok(overRuns > 0.93 && overRuns < 0.97, `five runs of four turns: ${overRuns}`);
  t.ok(shareOf(() => pairedRatio(turnsOf(20), turnsOf(20))) < 0.6, 'one run of twenty turns');
});

t.test('a published table is bold where LogLog is behind another system', async (t) => {
  const run = (speed: number) => ({
    'http-1': { loglog: [1000 * speed], control: [2000], ursula: [4000] },
    'http-256': { loglog: [1000 * speed], control: [1000], ursula: [1010] },
    'http-sse': { loglog: [2 * speed], control: [2], ursula: [1] },
  });
  t.same(tableOf('http', [run(0.99), run(1), run(1.01)]).slice(2), [
    '| HTTP, 100 B, concurrency 1 | 1,000/s | 0.50 (0.49–0.51) | **0.25 (0.24–0.26)** |',
    '| HTTP, 100 B, concurrency 256 | 1,000/s | 1.00 (0.98–1.03) | 0.99 (0.97–1.01) |',
    '| HTTP, append-to-SSE latency | 2.00 ms | 1.00 (0.98–1.03) | **2.00 (1.95–2.05)** |',
  ]);
});

t.test('the chart shows higher latency as a loss, and omits peers that do not sync', async (t) => {
  const near = (value: number) => ({ median: value, min: value - 0.5, max: value + 0.5 });
  const chart = chartOf([
    { name: '100B-1', ratios: { etcd: near(4), jetstream: near(3), jetstreamSynced: near(1.1) } },
    { name: 'http-sse', ratios: { ursula: near(2) } },
  ]);
  t.match(chart, /synced<.text>\n<rect class="muted".*\n.*>inconclusive</);
  const bars = [...chart.matchAll(/>(\w+)<.text>\n<rect class="(\w+)".*\n.*>(.+)×/g)];
  t.same(
    bars.map((bar) => bar.slice(1).join(' ')),
    ['etcd faster 4.00', 'Ursula slower 0.50'],
  );
  t.throws(() => chartOf([{ name: 'tail', ratios: {} }]), /needs results/);
});

/** An SVG bar chart of LogLog's speed relative to each peer with the same durability. */
import type { Tie } from './ratio.js';
import { tieOf } from './ratio.js';
import { titles } from './report.js';
import type { WorkloadResult } from './results.js';
import { isLatency, titleOf } from './workloads.js';

const peers = ['etcd', 'jetstreamSynced', 'ursula'] as const;

const width = 820;
const margin = 20;
const peerRight = 370;
const plot = { left: 425, right: 760, top: 92 };
const rowHeight = 20;
const groupGap = 10;

/** The background is opaque, because a page's theme may differ from the system's. */
const style = `
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.heading { font-size: 16px; font-weight: 600 }
.muted { fill: #59636e }
.page { fill: #fff }
.faster { fill: #2f81d6 }
.slower { fill: #d9730d }
path { stroke: #888; stroke-opacity: 0.25 }
.parity { stroke-opacity: 1 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .muted { fill: #9ea7b3 }
  .page { fill: #0d1117 }
}`;

interface Bar {
  readonly peer: string;
  /** Above 1, LogLog is faster. */
  readonly speedup: number;
  /** Set if the confidence interval includes 1. */
  readonly tie?: Tie | undefined;
}

interface BarGroup {
  readonly title: string;
  readonly bars: readonly Bar[];
}

export function chartOf(workloads: readonly Pick<WorkloadResult, 'name' | 'ratios'>[]): string {
  const groups = workloads
    .filter((workload) => barsOf(workload).length > 0)
    .map((workload) => ({ title: titleOf(workload.name), bars: barsOf(workload) }));
  if (groups.length === 0) {
    throw new Error(`the chart needs results for loglog and one of ${peers.join(', ')}`);
  }
  return drawChart(
    'LogLog relative to other systems that sync on a quorum',
    'Three nodes. Right of 1×, LogLog has higher throughput or lower latency. Logarithmic scale.',
    groups,
  );
}

function drawChart(heading: string, caption: string, groups: readonly BarGroup[]): string {
  const exponents = groups.flatMap(({ bars }) => bars).map(({ speedup }) => Math.log2(speedup));
  const min = Math.floor(Math.min(-1, ...exponents));
  const max = Math.ceil(Math.max(1, ...exponents));
  const xOf = (speedup: number): number =>
    Math.round(plot.left + ((Math.log2(speedup) - min) / (max - min)) * (plot.right - plot.left));

  const rows: string[] = [];
  let y = plot.top;
  for (const { title, bars } of groups) {
    rows.push(`<path d="M${margin} ${y - groupGap / 2}H${width - margin}"/>`);
    rows.push(text(margin, y + 14, title));
    for (const bar of bars) {
      rows.push(...drawBar(bar, xOf(1), xOf(bar.speedup), y));
      y += rowHeight;
    }
    y += groupGap;
  }
  const ticks = Array.from({ length: max - min + 1 }, (_, index) => 2 ** (min + index));
  const height = y + groupGap;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>${heading}</title>`,
    `<style>${style}\n</style>`,
    '<rect class="page" width="100%" height="100%" rx="6"/>',
    text(margin, 30, heading, 'start', 'heading'),
    text(margin, 50, caption, 'start', 'muted'),
    ...ticks.map((tick) =>
      text(xOf(tick), plot.top - 12, tick < 1 ? `1/${1 / tick}×` : `${tick}×`, 'middle', 'muted'),
    ),
    ...rows,
    `<path class="parity" d="M${xOf(1)} ${plot.top - groupGap / 2}V${y - groupGap / 2}"/>`,
    '</svg>\n',
  ].join('\n');
}

function barsOf({ name, ratios }: Pick<WorkloadResult, 'name' | 'ratios'>): Bar[] {
  return peers.flatMap((peer) => {
    const paired = ratios[peer];
    if (paired === undefined) return [];
    const ratio = paired.median;
    if (!(ratio > 0)) throw new Error(`${name} has a ratio of ${ratio}; measure it again`);
    return {
      peer: titles[peer],
      speedup: isLatency(name) ? 1 / ratio : ratio,
      tie: tieOf(paired),
    };
  });
}

function drawBar(bar: Bar, from: number, to: number, y: number): string[] {
  const { peer, speedup } = bar;
  const isFaster = speedup >= 1;
  const kind = bar.tie ? 'muted' : isFaster ? 'faster' : 'slower';
  const label = bar.tie ?? `${speedup.toFixed(speedup < 10 ? 2 : 0)}×`;
  return [
    text(peerRight, y + 14, peer, 'end', 'muted'),
    `<rect class="${kind}" x="${Math.min(from, to)}" y="${y + 3}" width="${Math.abs(to - from)}" height="14"/>`,
    isFaster ? text(to + 5, y + 14, label) : text(to - 5, y + 14, label, 'end'),
  ];
}

function text(x: number, y: number, content: string, anchor = 'start', kind = 'label'): string {
  return `<text class="${kind}" x="${x}" y="${y}" text-anchor="${anchor}">${content}</text>`;
}

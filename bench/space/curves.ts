/** An SVG of the disk use and memory of a run over time. */
import type { Plan, Run } from './measure.js';
import type { Sample } from './usage.js';
import { directoryBytesMax, maxOf, memoryBytesMax, mib } from './verdicts.js';

const [width, left, right, panelHeight, columns] = [820, 80, 800, 150, 360];

/** The background is opaque, because a page's theme may differ from the system's. */
const style = `
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.page { fill: #fff }
path { fill: none; stroke: #888 }
.limit { stroke-dasharray: 5 4 }
.event { stroke-opacity: 0.3 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #0d1117 }
}`;

type Curve = readonly [name: string, color: string, value: (sample: Sample) => number];

const disk: readonly Curve[] = [
  ['directory', '#2f81d6', (s) => s.directory],
  ['log', '#d9730d', (s) => s.directory - s.store],
  ['store', '#2da44e', (s) => s.store],
];
const memory: readonly Curve[] = [['resident memory', '#a371f7', (s) => s.memory]];

export function curvesOf(plan: Plan, run: Run): string {
  const samples = run.series.flat();
  const seconds = maxOf(samples.map((s) => s.seconds));
  const x = (at: number): number => Math.round(left + ((right - left) * at) / seconds);
  // Each point is the maximum of its interval and of all nodes, so no peak is hidden.
  const buckets = Array.from({ length: columns + 1 }, (): Sample[] => []);
  for (const sample of samples)
    buckets[Math.round((columns * sample.seconds) / seconds)]?.push(sample);

  const panel = (top: number, curves: readonly Curve[], limit: number): string[] => {
    const bottom = top + panelHeight;
    const scale = 1.05 * Math.max(limit, ...curves.map(([, , value]) => maxOf(samples.map(value))));
    const y = (bytes: number): number => Math.round(bottom - (panelHeight * bytes) / scale);
    const lines = curves.map(([name, color, value], i) => {
      const points = buckets.flatMap((bucket, column) =>
        bucket.length === 0
          ? []
          : `${x((seconds * column) / columns)} ${y(maxOf(bucket.map(value)))}`,
      );
      return `<path style="stroke:${color}" d="M${points.join(' ')}"/><text style="fill:${color}" x="${left + 80 * i}" y="${top - 6}">${name}</text>`;
    });
    return [
      `<path d="M${left} ${top}V${bottom}H${right}"/><path class="limit" d="M${left} ${y(limit)}H${right}"/>`,
      ...run.kills.map((at) => `<path class="event" d="M${x(at)} ${top}V${bottom}"/>`),
      ...[0, limit / 2, limit].map((bytes) => label(left - 6, y(bytes) + 4, 'end', mib(bytes))),
      ...lines,
    ];
  };

  const title = `${(run.churn.writtenBytes / 1e9).toFixed(1)} GB written with ${mib(plan.live)} live, ${plan.nodes === 1 ? 'one node' : `maximum of ${plan.nodes} nodes`}. Dashed lines are targets; vertical lines are kills.`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} 440" role="img"><title>${title}</title>`,
    `<style>${style}</style><rect class="page" width="100%" height="100%"/>`,
    label(20, 24, 'start', title),
    ...panel(60, disk, directoryBytesMax(plan.live)),
    ...panel(260, memory, memoryBytesMax),
    ...(run.deletedAt === undefined
      ? []
      : [label(x(run.deletedAt) + 5, 228, 'end', 'everything deleted ↑')]),
    ...[0, 1, 2, 3, 4].map((i) =>
      label(
        x((seconds * i) / 4),
        428,
        i === 4 ? 'end' : 'middle',
        `${Math.round((seconds * i) / 4)} s`,
      ),
    ),
    '</svg>\n',
  ].join('\n');
}

function label(x: number, y: number, anchor: string, text: string): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;
}

/** A line chart of recent samples. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import Plot from 'uplot';
import { absent, timestamp } from './display-units.js';
import type { Sample } from './rate-history.js';

export interface ChartKind {
  readonly title: string;
  readonly series: readonly { readonly label: string; readonly field: keyof Sample }[];
  readonly unit: (value: number) => string;
  /** The possible distances between grid lines. */
  readonly steps?: number[];
  /** The top of the axis while the values are smaller. */
  readonly rangeMin: number;
}

const height = 180;
const spanSecondsMin = 30;

/** Legible in both themes. */
const colours = { series: ['#4c7ff0', '#1aa58c'], label: '#7a8494', grid: '#7a849426' };

function plotOptions({ series, unit, steps, rangeMin }: ChartKind): Plot.Options {
  const axis: Plot.Axis = {
    stroke: colours.label,
    font: '11px system-ui, sans-serif',
    ticks: { show: false },
    grid: { stroke: colours.grid, width: 1 },
  };
  const clock = (seconds: number): string => timestamp(seconds * 1000).slice(11, 19);
  return {
    width: 0,
    height,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1] ?? 0;
          return [Math.min(times[0] ?? 0, last - spanSecondsMin), last];
        },
      },
      y: { range: (_plot, _min, max) => [0, Math.max(rangeMin, 1.15 * max)] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map(clock),
      },
      {
        ...axis,
        size: 80,
        ...(steps && { incrs: steps }),
        values: (_plot, ticks) => ticks.map(unit),
      },
    ],
    series: [
      {},
      ...colours.series.slice(0, series.length).map((stroke) => ({
        stroke,
        fill: `${stroke}14`,
        width: 2,
        points: { show: false },
      })),
    ],
  };
}

export function TimeChart({
  kind,
  samples,
}: {
  kind: ChartKind;
  samples: readonly Sample[];
}): VNode {
  const element = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<Plot | undefined>(undefined);
  const [pointed, setPointed] = useState(-1);
  useEffect(() => {
    const parent = element.current;
    if (parent === null) return undefined;
    const hooks = { setCursor: [({ cursor }: Plot) => setPointed(cursor.idx ?? -1)] };
    const created = new Plot({ ...plotOptions(kind), hooks }, undefined, parent);
    const observer = new ResizeObserver(() =>
      created.setSize({ width: parent.clientWidth, height }),
    );
    observer.observe(parent);
    setPlot(created);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [kind]);
  useEffect(() => {
    const lines = kind.series.map(({ field }) => samples.map((sample) => sample[field]));
    plot?.setData([samples.map(({ seconds }) => seconds), ...lines]);
  }, [plot, samples]);
  return (
    <section class="card" aria-label={kind.title}>
      <div class="toolbar">
        <h2 class="grow">{kind.title}</h2>
        {kind.series.map(({ label, field }, index) => {
          const value = samples.at(pointed)?.[field] ?? null;
          return (
            <span key={field} class="legend">
              <i style={{ background: colours.series[index] }} />
              {label} <b>{value === null ? absent : kind.unit(value)}</b>
            </span>
          );
        })}
      </div>
      <div class="chart" ref={element} />
    </section>
  );
}

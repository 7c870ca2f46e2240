// A time plot. The table below it is its legend, and says in numbers what the canvas shows.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { duration } from "./format.js";

const HEIGHT = 150;
/** In milliseconds. The time axis grows from here with the history. */
const SHORTEST_SPAN = 30_000;
/** Lines differ by more than colour. */
const DASHES = [[], [6, 3], [2, 2], [10, 3, 2, 3]];

interface PlotProps {
  title: string;
  caption: string;
  /** Epoch milliseconds, one for each value of a series. */
  times: number[];
  series: { label: string; values: number[]; total?: string }[];
  format(value: number): string;
  /** The least that the vertical axis reaches. */
  minimumTop: number;
}

export function Plot({ title, caption, times, series, format, minimumTop }: PlotProps) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [hovered, setHovered] = useState<number>();
  const latest = times.at(-1) ?? 0;

  useLayoutEffect(() => {
    const element = box.current as HTMLDivElement;
    // Read at every draw, so that the canvas follows the colour scheme.
    const color = (selector: string) => () => getComputedStyle(element.parentElement?.querySelector(selector) ?? element).color;
    const grid = { stroke: () => getComputedStyle(element).borderTopColor, width: 1 };
    const axis = { stroke: color(".note"), grid, ticks: { show: false }, font: "11px system-ui, sans-serif" };
    const chart = plot.current = new uPlot({
      width: element.clientWidth, height: HEIGHT, padding: [8, 14, 0, 0], legend: { show: false },
      cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
      scales: {
        x: { time: false, range: ({ data }) => [Math.min(-SHORTEST_SPAN, data[0][0] ?? 0), 0] },
        y: { range: (_, __, max) => [0, Math.max(minimumTop, 1.1 * max)] },
      },
      axes: [
        { ...axis, size: 24, incrs: [10_000, 30_000, 60_000], values: (_, ticks) => ticks.map((ms) => (ms === 0 ? "now" : `${ms / 1000}s`)) },
        { ...axis, size: 62, values: (_, ticks) => ticks.map(format) },
      ],
      series: [{}, ...series.map((_, index) => ({ stroke: color(`.series-${index}`), width: 1.5, dash: DASHES[index] ?? [], points: { show: false } }))],
      hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx ?? undefined)] },
    }, [[], ...series.map(() => [])], element);
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData([times.map((time) => time - latest), ...series.map(({ values }) => values)]), [latest]);

  const shown = hovered ?? -1;
  const ago = latest - (times.at(shown) ?? latest);
  const text = (value: number | undefined) => (times.length === 0 || value === undefined ? "–" : format(value));
  return (
    <div class="card">
      <h2>{title}</h2>
      <p class="note">{caption}</p>
      <div ref={box} class="plot" style={{ height: `${HEIGHT}px` }} role="img" aria-label={`${title} over time. The next table has the figures.`} />
      <table class="legend" aria-label={title}>
        <thead><tr><td /><th>{ago === 0 ? "Now" : `${duration(ago)} ago`}</th><th>Peak</th>{series[0]?.total && <th>Total</th>}</tr></thead>
        <tbody>
          {series.map(({ label, values, total }, index) => (
            <tr>
              <th scope="row">
                <svg class={`series-${index}`} aria-hidden="true"><path d="M0 4h20" stroke-dasharray={DASHES[index]?.join(" ")} /></svg>{label}
              </th>
              <td>{text(values.at(shown))}</td><td>{text(Math.max(...values))}</td>{total && <td>{total}</td>}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

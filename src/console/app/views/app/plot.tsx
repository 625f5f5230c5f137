import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { PlotMarker } from "../../model/metrics/plot_markers.ts";

interface PlotProps {
  readonly name: string;
  /** Seconds since the epoch. */
  readonly times: readonly number[];
  readonly values: readonly (number | null)[];
  /** Formats a value for the axis and the hover label. */
  readonly formatValue: (value: number) => string;
  readonly markers: readonly PlotMarker[];
  /** Whether the values are counts. Counts are drawn as bars instead of a line. */
  readonly isCount?: boolean;
}

const height = 150;
const integerTickSteps = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11].flatMap((power) =>
  [1, 2, 5].map((one) => one * 10 ** power),
);
const timeFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "short" });

export function Plot({ name, times, values, formatValue, markers, isCount = false }: PlotProps) {
  const container = useRef<HTMLDivElement>(null);
  const hoverLabel = useRef<HTMLSpanElement>(null);
  const latestMarkers = useRef(markers);
  latestMarkers.current = markers;
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const parent = container.current;
    if (parent === null) return undefined;
    // A canvas does not support light-dark(), so set the colour on an element and read back its computed value.
    const colourGetter = (variable: string) => () => {
      parent.style.color = `var(${variable})`;
      return getComputedStyle(parent).color;
    };
    const line = { stroke: colourGetter("--line"), width: 1 };
    const axis = { stroke: colourGetter("--soft"), grid: line, ticks: line };
    const bars = isCount ? uPlot.paths.bars?.({ size: [0.7, 12], align: -1 }) : undefined;
    const updateHoverLabel = ({ cursor: { idx }, data }: uPlot) => {
      const sampleIndex = idx ?? data[0].length - 1;
      const [time = 0, value] = [data[0][sampleIndex], data[1]?.[sampleIndex]];
      if (hoverLabel.current)
        hoverLabel.current.textContent =
          typeof value === "number" ? `${formatValue(value)}, ${timeFormat.format(time * 1000)}` : "";
    };
    const chart = new uPlot(
      {
        width: parent.clientWidth,
        height,
        legend: { show: false },
        cursor: { y: false, drag: { x: false } },
        scales: { y: { range: (_, __, highest) => [0, Math.max(1, highest) * 1.15] } },
        axes: [
          { ...axis, size: 30, space: 70, values: (_, ticks) => ticks.map((time) => timeFormat.format(time * 1000)) },
          { ...axis, size: 64, incrs: integerTickSteps, values: (_, ticks) => ticks.map(formatValue) },
        ],
        series: [
          {},
          {
            stroke: colourGetter("--link"),
            fill: colourGetter("--info-tint"),
            width: 2,
            ...(bars && { paths: bars, width: 0, fill: colourGetter("--link"), points: { show: false } }),
          },
        ],
        hooks: {
          draw: [
            (drawnPlot) =>
              drawMarkers(drawnPlot, latestMarkers.current, {
                deploy: colourGetter("--good")(),
                event: colourGetter("--bad")(),
              }),
          ],
          setCursor: [updateHoverLabel],
          setData: [updateHoverLabel],
        },
      },
      [[], []],
      parent,
    );
    plot.current = chart;
    const resizeObserver = new ResizeObserver(() => chart.setSize({ width: parent.clientWidth, height }));
    resizeObserver.observe(parent);
    const darkModeQuery = matchMedia("(prefers-color-scheme: dark)");
    darkModeQuery.onchange = () => chart.redraw();
    return () => {
      darkModeQuery.onchange = null;
      resizeObserver.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(
    () => plot.current?.setData([[...times], [...values]]),
    [times, values, markers.map(({ atMs }) => atMs).join()],
  );
  return (
    <figure class="plot">
      <figcaption>
        {name} <span class="quiet" ref={hoverLabel} />
      </figcaption>
      <div ref={container} />
    </figure>
  );
}

/**
 * Draws the markers: a dashed line for a rollout and a wedge for an event, so that they can be distinguished without
 * colour.
 */
function drawMarkers(
  plot: uPlot,
  markers: readonly PlotMarker[],
  colours: Readonly<Record<PlotMarker["kind"], string>>,
): void {
  const { ctx, bbox } = plot;
  const unit = 4 * devicePixelRatio;
  ctx.save();
  ctx.lineWidth = devicePixelRatio * 1.5;
  ctx.setLineDash([unit, unit]);
  for (const { atMs, kind } of markers) {
    // A marker that is newer than the last sample is drawn at the right edge.
    const x = Math.min(plot.valToPos(atMs / 1000, "x", true), bbox.left + bbox.width);
    if (!(x >= bbox.left)) continue;
    ctx.strokeStyle = ctx.fillStyle = colours[kind];
    ctx.beginPath();
    if (kind === "deploy") {
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
      ctx.stroke();
    } else {
      ctx.moveTo(x - unit, bbox.top - 2 * unit);
      ctx.lineTo(x + unit, bbox.top - 2 * unit);
      ctx.lineTo(x, bbox.top);
      ctx.fill();
    }
  }
  ctx.restore();
}

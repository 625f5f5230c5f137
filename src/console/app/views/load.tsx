import { useMemo } from "preact/hooks";
import { formatTimeSeriesQuery, legacyTimeSeriesPath, type TimeSeries } from "../../../kinds/metrics/forecast.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { Age, Card } from "../components.tsx";
import { usePolled } from "../hooks.ts";
import type { App } from "../model/apps.ts";
import { loadOf, spanOf } from "../model/load.ts";
import type { PlotMarker } from "../model/plot_markers.ts";
import { cpuText } from "../model/usage.ts";
import { strings } from "../strings.ts";
import { Plot } from "./plot.tsx";

interface LoadProps {
  readonly app: App;
  /** An app's CPU, memory, requests and restarts over a day, with its rollouts and events marked. */
  readonly marks: readonly PlotMarker[];
  readonly nowMs: number;
}

const { load: texts } = strings;
const countText = (count: number) => count.toLocaleString("en", { maximumFractionDigits: 1, notation: "compact" });

/** Processor, memory, requests and restarts of an app over a day, with what happened meanwhile. */
export function LoadCard({ app, marks, nowMs }: LoadProps) {
  const span = spanOf(nowMs - Date.parse(app.createdAt));
  const { value } = usePolled<TimeSeries>(
    `${legacyTimeSeriesPath}?${formatTimeSeriesQuery({ ...span, namespace: app.namespace })}`,
    30_000,
  );
  const load = useMemo(() => loadOf(app, value?.nodes ?? [], span.steps, Date.now()), [value]);
  if (load.times.length === 0) return null;
  const within = marks.filter(({ atMs }) => atMs >= (load.times[0] ?? 0) * 1000);
  const shared = { times: load.times, marks: within };
  return (
    <Card title={texts.title(strings.minutes(span.minutes))}>
      <div class="plots">
        <Plot {...shared} name={strings.apps.cpu} values={load.cpuMillis} text={cpuText} />
        <Plot {...shared} name={strings.apps.memory} values={load.memoryBytes} text={formatBytes} />
        <Plot {...shared} name={texts.requests} values={load.requestsPerMinute} text={countText} />
        <Plot {...shared} name={strings.app.restarts} values={load.restarts} text={countText} isCount />
      </div>
      <ul class="marks">
        {within.slice(0, 8).map(({ atMs, kind, text }) => (
          <li key={`${atMs}${text}`} class={kind}>
            {text}, <Age since={new Date(atMs).toISOString()} nowMs={nowMs} />
          </li>
        ))}
      </ul>
      {value !== undefined && value.silent.length > 0 && (
        <p class="quiet">{strings.traffic.silent + value.silent.join(", ")}</p>
      )}
    </Card>
  );
}

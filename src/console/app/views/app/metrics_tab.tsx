import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import { appliedReleases } from "../../../../apps/deploy/releases/release.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import {
  formatTimeSeriesQuery,
  legacyTimeSeriesPath,
  type TimeSeries,
} from "../../../../wherry_api/metrics/forecast.ts";
import { Age, Card, Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { appUsageOf, timeRangeOf } from "../../model/metrics/load.ts";
import { type PlotMarker, plotMarkersOf } from "../../model/metrics/plot_markers.ts";
import { cpuPercentText } from "../../model/metrics/usage.ts";
import { strings } from "../../strings.ts";
import { Empty } from "../../ui/index.ts";
import { serviceFilter } from "../project/service_filter.tsx";
import type { ProjectTabProps } from "../project/use_project.ts";
import { strings as releaseStrings } from "../releases/strings.ts";
import { Plot } from "./plot.tsx";
import type { AppTabProps } from "./tab_props.ts";

const { metrics: texts } = strings;
const countText = (count: number) => count.toLocaleString("en", { maximumFractionDigits: 1, notation: "compact" });

/** Whether there are at least two samples, which a line chart needs. */
const hasEnoughSamples = (values: readonly (number | null)[]) => values.filter((value) => value !== null).length > 1;
const hasNonZeroCount = (values: readonly number[]) => values.some((value) => value > 0);

/** Rollouts and warning events appear as markers. */
export const MetricsTab = ({ app, revisions, events, nowMs }: AppTabProps) => (
  <Metrics namespace={app.namespace} apps={[app]} markers={plotMarkersOf(revisions, events)} nowMs={nowMs} />
);

/** Sums up an app's services, or shows the one that the URL names. Releases appear as markers. */
export function ProjectMetrics({ project, params: [service], nowMs }: ProjectTabProps) {
  const { apps, serviceSelect } = serviceFilter(project, "metrics", service);
  const markers = appliedReleases(project.releases).map(
    ({ at, number }): PlotMarker => ({ atMs: Date.parse(at), kind: "deploy", text: releaseStrings.release(number) }),
  );
  return <Metrics namespace={project.namespace} apps={apps} markers={markers} actions={serviceSelect} nowMs={nowMs} />;
}

interface MetricsProps {
  readonly namespace: string;
  readonly apps: readonly App[];
  readonly markers: readonly PlotMarker[];
  readonly actions?: ComponentChildren;
  readonly nowMs: number;
}

/** Charts CPU, memory, HTTP requests and restarts for up to a day. Empty charts are omitted. */
function Metrics({ namespace, apps, markers, actions, nowMs }: MetricsProps) {
  const timeRange = timeRangeOf(nowMs - Math.min(...apps.map(({ createdAt }) => Date.parse(createdAt))));
  // In the response, `silent` lists the nodes that returned no data.
  const { value, failure } = usePolled<TimeSeries>(
    `${legacyTimeSeriesPath}?${formatTimeSeriesQuery({ ...timeRange, namespace })}`,
    30_000,
  );
  const series = useMemo(
    () => appUsageOf(apps, value?.nodes ?? [], timeRange.steps, Date.now()),
    [value, apps.map(({ uid }) => uid).join()],
  );
  if (value === undefined) return failure ? <Failure failure={failure} /> : <p class="loading">{strings.loading}</p>;
  const visibleMarkers = markers.filter(({ atMs }) => atMs >= (series.times[0] ?? 0) * 1000);
  const plots = [
    hasEnoughSamples(series.cpuMillis) && {
      name: strings.apps.cpu,
      values: series.cpuMillis,
      formatValue: cpuPercentText,
    },
    hasEnoughSamples(series.memoryBytes) && {
      name: strings.apps.memory,
      values: series.memoryBytes,
      formatValue: formatBytes,
    },
    hasNonZeroCount(series.requestsPerMinute) && {
      name: texts.requests,
      values: series.requestsPerMinute,
      formatValue: countText,
    },
    hasNonZeroCount(series.restarts) && {
      name: strings.app.restarts,
      values: series.restarts,
      formatValue: countText,
      isCount: true,
    },
  ].filter((plot) => plot !== false);
  return (
    <Card title={texts.title(strings.minutes(timeRange.minutes))} actions={actions}>
      {plots.length === 0 && (
        <Empty icon="chart" title={texts.emptyTitle}>
          <p>{texts.emptyHint}</p>
        </Empty>
      )}
      <div class="plots">
        {plots.map((plot) => (
          <Plot key={plot.name} times={series.times} markers={visibleMarkers} {...plot} />
        ))}
      </div>
      <ul class="marks">
        {visibleMarkers.slice(0, 8).map(({ atMs, kind, text }) => (
          <li key={`${atMs}${text}`} class={kind}>
            {text}, <Age since={new Date(atMs).toISOString()} nowMs={nowMs} /> {strings.ago}
          </li>
        ))}
      </ul>
      {value.silent.length > 0 && <p class="quiet">{strings.traffic.noDataFrom + value.silent.join(", ")}</p>}
    </Card>
  );
}

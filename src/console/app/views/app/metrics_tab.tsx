import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { releaseIncidents } from "../../../../apps/model/releases/incidents.ts";
import {
  durationText,
  measure,
  minuteMs,
  overlaps,
  type Period,
  timeTexts,
  troublesOf,
  troubleText,
  uptimeOf,
  uptimeText,
  withReleases,
  worstFirst,
} from "../../../../health/diagnosis/past.ts";
import type { Incident } from "../../../../wherry_api/cluster/incidents.ts";
import { type AppSeries, appSeriesUrl } from "../../../../wherry_api/metrics/app_series.ts";
import { Card, Failure, useShowMore } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { incidentMarkers, type PlotMarker, plotMarkersOf } from "../../model/metrics/plot_markers.ts";
import { type MetricsSubject, subjectOfProject, subjectOfWorkloads } from "../../model/metrics/subject.ts";
import { strings } from "../../strings.ts";
import { Empty } from "../../ui/index.ts";
import { serviceFilter } from "../project/service_filter.tsx";
import type { ProjectTabProps } from "../project/use_project.ts";
import { metricsStrings as texts } from "./metrics_strings.ts";
import { PeriodCard } from "./period_card.tsx";
import { Plot } from "./plot.tsx";
import { plotsOf } from "./plots.ts";
import type { AppTabProps } from "./tab_props.ts";
import { useIncidents } from "./use_incidents.tsx";

/** Each range's step in minutes, by its length in hours. */
const stepsByRange = new Map([
  [1, 1],
  [6, 2],
  [24, 5],
  [7 * 24, 60],
  [30 * 24, 180],
  [90 * 24, 1440],
]);
const hourMs = 60 * minuteMs;
const hintId = "plot-hint";
const { time: timeText, period: periodText } = timeTexts();

/** Rollouts and warning events appear as markers too. */
export const MetricsTab = ({ app, revisions, events, nowMs }: AppTabProps) => (
  <Metrics
    subject={subjectOfWorkloads(app.namespace, [app])}
    markers={plotMarkersOf(revisions, events)}
    nowMs={nowMs}
  />
);

/** Sums up an app's services, or shows the one that the URL names. */
export function ProjectMetrics({ project, params: [service], nowMs }: ProjectTabProps) {
  const { apps, serviceSelect } = serviceFilter(project, "metrics", service);
  const releases = project.id ? releaseIncidents(project.id, project.releases) : [];
  return (
    <Metrics subject={subjectOfProject(project, apps)} releases={releases} actions={serviceSelect} nowMs={nowMs} />
  );
}

interface MetricsProps {
  readonly subject: MetricsSubject;
  readonly releases?: readonly Incident[];
  readonly markers?: readonly PlotMarker[];
  readonly actions?: ComponentChildren;
  readonly nowMs: number;
}

/** The last `hours`, ending with a whole step, so that the URL changes only once in a step. */
function periodOfRange(hours: number, nowMs: number): Period {
  const stepMs = (stepsByRange.get(hours) ?? 1) * minuteMs;
  const endMs = Math.ceil(nowMs / stepMs) * stepMs;
  return { startMs: endMs - hours * hourMs, endMs };
}

/** Keeps the last series while the next one loads, so that the page does not jump. */
function useSeries(subject: MetricsSubject, { startMs: fromMs, endMs: toMs }: Period) {
  const [, stepMinutes = 1440] = [...stepsByRange].find(([hours]) => toMs - fromMs <= hours * hourMs) ?? [];
  const url = appSeriesUrl({ ...subject, fromMs, toMs, stepMinutes });
  const { value, failure } = usePolled<AppSeries>(url, 30_000);
  const last = useRef(value);
  if (value ?? failure) last.current = value;
  return { series: last.current, failure };
}

function Metrics({ subject, releases = [], markers: ownMarkers = [], actions, nowMs }: MetricsProps) {
  const [hours, setHours] = useState(nowMs - subject.createdMs < hourMs ? 1 : 24);
  const [selected, setSelected] = useState<Period>();
  const [zoomed, setZoomed] = useState<Period>();
  const shown = zoomed ?? periodOfRange(hours, nowMs);
  const { series, failure } = useSeries(subject, shown);
  const list = useIncidents(subject, nowMs);
  const incidents = withReleases(list.incidents ?? [], releases);
  const uptime = uptimeOf(list, nowMs);
  const markers = [...ownMarkers, ...incidentMarkers(incidents, nowMs)]
    .filter(({ atMs, endMs = atMs }) => overlaps({ startMs: atMs, endMs }, shown))
    .sort((a, b) => b.atMs - a.atMs);
  const [listedMarkers, moreMarkers] = useShowMore(markers, 8);
  const [troubles, moreTroubles] = useShowMore(
    worstFirst(troublesOf(series ? [series] : [], incidents, shown, nowMs)),
    5,
  );
  const [selection] = measure(selected ? [selected] : [], series ? [series] : [], incidents, nowMs);
  const plots = series ? plotsOf(series) : [];
  const axis = series && {
    fromMs: series.fromMs,
    stepMs: series.stepMinutes * minuteMs,
    steps: series.requests.length,
  };
  const zoomIn = () => {
    setZoomed(selected);
    setSelected(undefined);
    scrollTo(0, 0);
  };
  const rangeSelect = (
    <select
      aria-label={texts.range}
      value={zoomed ? "" : hours}
      onChange={({ currentTarget }) => {
        setHours(Number(currentTarget.value));
        setZoomed(undefined);
      }}
    >
      {zoomed && (
        <option value="" disabled>
          {texts.zoomed}
        </option>
      )}
      {[...stepsByRange.keys()].map((one) => (
        <option key={one} value={one}>
          {texts.rangeName(one)}
        </option>
      ))}
    </select>
  );
  return (
    <>
      <Card
        title={zoomed ? texts.zoomedTitle(periodText(zoomed)) : texts.title(hours)}
        actions={[actions, rangeSelect]}
      >
        <Failure failure={failure} />
        {uptime && <p class="uptime">{`${strings.metrics.uptime} ${uptimeText(uptime, nowMs)}`}</p>}
        <div class="troubles">
          {troubles.map((one) => (
            <button
              key={one.startMs}
              type="button"
              aria-pressed={one.startMs === selected?.startMs}
              onClick={() => setSelected(one)}
            >
              <b>{periodText(one)}</b> {troubleText(one)}
            </button>
          ))}
          {moreTroubles}
        </div>
        {series === undefined && failure === undefined && <p class="loading">{strings.loading}</p>}
        {series && plots.length === 0 && (
          <Empty icon="chart" title={texts.emptyTitle}>
            <p>{texts.emptyHint}</p>
          </Empty>
        )}
        <div class="plots">
          {axis &&
            plots.map((plot) => (
              <Plot
                key={plot.name}
                {...plot}
                axis={axis}
                markers={markers}
                selected={selected}
                hintId={hintId}
                onSelect={setSelected}
              />
            ))}
        </div>
        <ul class="marks">
          {listedMarkers.map(({ atMs, endMs, kind, text }) => (
            <li key={`${atMs}${text}`} class={kind}>
              {`${timeText(atMs)}: ${text}${endMs === undefined ? "" : ` ${durationText(endMs - atMs)}`}`}
            </li>
          ))}
        </ul>
        {moreMarkers}
        {plots.length > 0 && (
          <p class="quiet plot-hint" id={hintId}>
            {texts.howToSelect}
          </p>
        )}
        {series && series.silent.length > 0 && (
          <p class="quiet">{strings.traffic.noDataFrom + series.silent.join(", ")}</p>
        )}
      </Card>
      {selection && (
        <PeriodCard
          subject={subject}
          incidents={incidents}
          period={selection}
          onClose={() => setSelected(undefined)}
          onZoom={zoomIn}
        />
      )}
    </>
  );
}

import { useEffect, useRef, useState } from "preact/hooks";
import { asSentence } from "../../../../health/diagnosis/diagnosis.ts";
import {
  counted,
  incidentsAround,
  incidentText,
  isQuiet,
  type Trouble,
  timeTexts,
  troubleText,
} from "../../../../health/diagnosis/past.ts";
import {
  type LogSearch,
  logStartMs,
  readNewLines,
  readSlowPaths,
  slownessText,
  uncomparedText,
} from "../../../../health/diagnosis/period_logs.ts";
import { periodSteps } from "../../../../health/diagnosis/period_steps.ts";
import type { Incident } from "../../../../wherry_api/cluster/incidents.ts";
import {
  describeLogGap,
  type LogPage,
  type LogQuery,
  logSearchParams,
  logsPath,
} from "../../../../wherry_api/metrics/logs.ts";
import { fetchJson } from "../../api.ts";
import { Card, Failure, TableHead, useShowMore } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { logScopeOf, type MetricsSubject } from "../../model/metrics/subject.ts";
import { strings } from "../../strings.ts";
import { LogViewer } from "./log_viewer.tsx";
import { metricsStrings as texts } from "./metrics_strings.ts";
import { useEvents } from "./use_evidence.ts";

interface PeriodCardProps {
  readonly subject: MetricsSubject;
  readonly incidents: readonly Incident[];
  readonly period: Trouble;
  readonly onZoom: () => void;
  readonly onClose: () => void;
}

const minZoomMs = 600_000;
const { time, near, period: periodText } = timeTexts();

/** What happened in the selected period: its cause, releases and findings, failed and slow paths, and the log. */
export function PeriodCard({ subject, incidents, period, onZoom, onClose }: PeriodCardProps) {
  const { startMs, endMs, failures, cause } = period;
  const query = { ...logScopeOf(subject), sinceMs: startMs, untilMs: endMs };
  const { pastEvents } = useEvents(subject.namespace);
  const [steps, moreSteps] = useShowMore(periodSteps(pastEvents, subject.workloads, incidents, period), 8);
  const [onlyNew, setOnlyNew] = useState(true);
  const summary = useRef<HTMLParagraphElement>(null);
  // On a phone, the card is several screens below the chart.
  useEffect(() => summary.current?.scrollIntoView({ block: "center" }), [startMs, endMs]);
  const buttons = (
    <>
      {endMs - startMs >= minZoomMs && (
        <button type="button" onClick={onZoom}>
          {texts.zoomIn}
        </button>
      )}
      <button type="button" onClick={onClose}>
        {texts.close}
      </button>
    </>
  );
  return (
    <Card title={periodText(period)} actions={buttons}>
      <div class="period">
        <p role="status" ref={summary}>
          {troubleText(period).replace(/^./, (letter) => letter.toUpperCase())}.
        </p>
        {cause && !isQuiet(period) && (
          <p>
            <b>{texts.cause}</b> {incidentText(cause)}, {near(cause.startMs, startMs)}.
          </p>
        )}
        {steps.length > 0 && <h3>{texts.whatHappened}</h3>}
        <ul class="events">
          {steps.map((one) => (
            <li key={`${one.atMs}${one.text}`}>
              <time>{near(one.atMs, startMs)}</time>
              {incidentText(one)}
            </li>
          ))}
        </ul>
        {moreSteps}
        {failures > 0 && <FailedRequests query={query} />}
        <SlowRequests query={query} period={period} />
        <h3>{texts.log}</h3>
        <label>
          <input type="checkbox" checked={onlyNew} onChange={() => setOnlyNew(!onlyNew)} /> {texts.onlyNew}
        </label>
        {onlyNew ? (
          <NewLines query={query} period={period} incidents={incidentsAround(incidents, period)} />
        ) : (
          <LogViewer query={{ ...query, sinceMs: logStartMs(period) }} />
        )}
      </div>
    </Card>
  );
}

function FailedRequests({ query }: { readonly query: LogQuery & { readonly sinceMs: number } }) {
  const params = logSearchParams({ ...query, stream: "requests", status: "5xx", groups: true });
  const { value, failure } = usePolled<LogPage>(`${logsPath}?${params}`, 3_600_000);
  const [groups, moreGroups] = useShowMore(value?.groups ?? [], 10);
  return (
    <>
      <h3>{texts.failedRequests}</h3>
      <Failure failure={failure} />
      {groups.length > 0 ? (
        <table>
          <TableHead names={texts.failedColumns} />
          <tbody>
            {groups.map(({ method, host, path, status, count, firstMs, lastMs }) => (
              <tr key={`${method} ${host}${path} ${status}`}>
                <td>{`${method} ${host}${path}`}</td>
                <td>{texts.failures(count, status)}</td>
                <td>{[...new Set([near(firstMs, query.sinceMs), near(lastMs, firstMs)])].join(" to ")}</td>
              </tr>
            ))}
          </tbody>
        </table>
      ) : (
        failure === undefined && <p class="quiet">{value ? texts.noneLogged : strings.loading}</p>
      )}
      {moreGroups}
      {value?.gaps.map((gap) => (
        <p key={gap} class="quiet">
          {describeLogGap(gap, time)}
        </p>
      ))}
    </>
  );
}

interface SearchProps {
  readonly query: LogQuery;
  readonly period: Trouble;
}

/** Runs `read` once for each query. Its searches bring their own times. */
function useSearch<T>({ sinceMs, untilMs, ...scope }: LogQuery, read: (search: LogSearch) => Promise<T>) {
  const [result, setResult] = useState<{ readonly value?: T; readonly failure?: string }>({});
  useEffect(() => {
    const stop = new AbortController();
    const signal = AbortSignal.any([stop.signal, AbortSignal.timeout(120_000)]);
    setResult({});
    void read((query) => fetchJson<LogPage>(`${logsPath}?${logSearchParams({ ...scope, ...query })}`, { signal }))
      .then(
        (value) => ({ value }),
        (error: unknown) => ({ failure: error instanceof Error ? error.message : String(error) }),
      )
      .then((next) => stop.signal.aborted || setResult(next));
    return () => stop.abort();
  }, [JSON.stringify(scope), sinceMs, untilMs]);
  return result;
}

function SlowRequests({ query, period }: SearchProps) {
  const [paths, morePaths] = useShowMore(useSearch(query, (search) => readSlowPaths(search, period)).value ?? [], 5);
  if (paths.length === 0) return null;
  return (
    <>
      <h3>{texts.slowRequests}</h3>
      <table>
        <TableHead names={texts.slowColumns} />
        <tbody>
          {paths.map((one) => (
            <tr key={`${one.method} ${one.host}${one.path} ${one.status}`}>
              <td>{`${one.method} ${one.host}${one.path}`}</td>
              <td>{`${counted(one.count, "request")}, ${slownessText(one)}`}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {morePaths}
    </>
  );
}

function NewLines({ query, period, incidents }: SearchProps & { readonly incidents: readonly Incident[] }) {
  const { value, failure } = useSearch(query, (search) => readNewLines(search, period, incidents));
  const [lines, moreLines] = useShowMore(value?.lines ?? [], 8);
  if (value === undefined) return <p class="quiet">{failure ?? strings.loading}</p>;
  const notes = [
    ...(value.lines.length === 0 ? [texts.nothingNew] : []),
    ...(value.uncompared.length > 0 ? [uncomparedText(value.uncompared)] : []),
    ...value.gaps.map((gap) => describeLogGap(gap, time)),
  ];
  return (
    <>
      <ul class="new-lines">
        {lines.map(({ atMs, service, text, count }) => (
          <li key={`${service} ${text}`}>
            <span class="quiet">{`${near(atMs, period.startMs)} ${incidentText({ text: service, count })}`}</span>
            <code>{text}</code>
          </li>
        ))}
      </ul>
      {moreLines}
      {notes.map((note) => (
        <p key={note} class="quiet">
          {asSentence(note)}.
        </p>
      ))}
    </>
  );
}

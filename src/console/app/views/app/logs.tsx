import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { appCommand, serviceCommand, wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { lastSeenMs } from "../../../../health/diagnosis/pod_view.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { lastLinesAnnotation } from "../../../../wherry_api/cluster/event_history.ts";
import { Card, Command, Search } from "../../components.tsx";
import { LiveLogs, sourcesOf } from "../../live_logs.ts";
import type { App } from "../../model/apps.ts";
import { type LogLine, LogLines } from "../../model/log_lines.ts";
import { isPodOf } from "../../model/metrics/load.ts";
import { strings } from "../../strings.ts";
import { serviceFilter } from "../project/service_filter.tsx";
import type { ProjectTabProps } from "../project/use_project.ts";
import { eventsOf } from "./events.tsx";
import { logStrings } from "./log_strings.ts";
import { useEvents } from "./use_evidence.ts";

const [maxStoredLines, maxShownLines] = [20_000, 200];
/**
 * The maximum number of logs to follow. The page has a single HTTP/2 connection with a limited number of streams. Each
 * log takes one stream, and some must remain for watches.
 */
const maxFollowedLogs = 50;
/** New lines are rendered in batches, to limit the work for a container that logs quickly. */
const renderIntervalMs = 200;

interface LogsProps {
  readonly app: App;
  /** The app's events, which include the last lines of crashed containers. */
  readonly events: readonly Observed<Event>[];
}

/** Merges the logs of an app's running and terminated containers with the last lines of its deleted pods. */
export function Logs({ app, events }: LogsProps) {
  const [selectedPodName, setSelectedPodName] = useState("");
  const pod = app.pods.find(({ metadata }) => metadata.name === selectedPodName);
  const pods = pod === undefined ? app.pods : [pod];
  const defaultTarget =
    pod !== undefined
      ? [selectedPodName]
      : [`${app.typeName}/${app.name}`, ...(app.typeName === "pod" ? [] : ["--all-pods"])];
  // The logs command does not accept a CronJob, so name one of its pods instead.
  const logsTarget =
    app.typeName === "cronjob" && pod === undefined ? [app.pods.at(-1)?.metadata.name ?? app.name] : defaultTarget;
  const podSelect = useMemo(
    () => (
      <select
        aria-label={strings.app.pod}
        value={selectedPodName}
        onChange={({ currentTarget }) => setSelectedPodName(currentTarget.value)}
      >
        <option value="">{logStrings.allPods}</option>
        {app.pods.map(({ metadata: { name } }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    ),
    [app.pods.map(({ metadata }) => metadata.name).join(), selectedPodName],
  );
  return (
    <Card title={strings.app.logs}>
      <LogViewer key={pod?.metadata.uid} pods={pods} events={pod === undefined ? events : []} podSelect={podSelect} />
      <Command line={wherryCommand(["logs", "-f", ...logsTarget, "--all-containers", "--prefix"], app.namespace)} />
    </Card>
  );
}

/** Merges the logs of an app's services. The URL may name one of them. */
export function ProjectLogs({ project, params: [service] }: ProjectTabProps) {
  const { apps, serviceSelect, selected } = serviceFilter(project, "logs", service);
  const { events, pastEvents } = useEvents(project.namespace);
  const ownEvents = apps.flatMap((app) => eventsOf(app, events, pastEvents));
  const labelOf = (label: string) => {
    const [pod = "", container] = label.split("/");
    return container ?? apps.find((app) => isPodOf(app, pod))?.name ?? label;
  };
  const command = selected ? serviceCommand("logs", project, selected, "-f") : appCommand("logs", project, "-f");
  return (
    <Card title={strings.app.logs} actions={serviceSelect}>
      <LogViewer key={selected} pods={apps.flatMap((app) => app.pods)} events={ownEvents} labelOf={labelOf} />
      {project.origin === "compose" && <Command line={command} />}
    </Card>
  );
}

interface LogViewerProps extends Pick<App, "pods">, Pick<LogsProps, "events"> {
  readonly podSelect?: preact.VNode;
  /** Replaces the name of a pod before its lines. */
  readonly labelOf?: (label: string) => string;
}

function LogViewer({ pods, events, podSelect, labelOf = (label) => label }: LogViewerProps) {
  const [search, setSearch] = useState("");
  const [isFollowing, setFollowing] = useState(true);
  const [batchCount, setBatchCount] = useState(0);
  const logBox = useRef<HTMLDivElement>(null);
  const { lines, addLine, liveLogs, seenPods } = useMemo(() => {
    const storedLines = new LogLines(maxStoredLines);
    let isRenderScheduled = false;
    const addLine = (label: string, text: string, atMs: number) => {
      storedLines.add(label, text, atMs);
      if (isRenderScheduled) return;
      isRenderScheduled = true;
      setTimeout(() => {
        isRenderScheduled = false;
        setBatchCount((count) => count + 1);
      }, renderIntervalMs);
    };
    return { lines: storedLines, addLine, liveLogs: new LiveLogs(addLine), seenPods: new Set<string>() };
  }, []);
  const sources = useMemo(() => sourcesOf(pods).map((one) => ({ ...one, label: labelOf(one.label) })), [pods]);
  useEffect(() => liveLogs.follow(sources.slice(0, maxFollowedLogs)), [sources]);
  useEffect(() => () => liveLogs.follow([]), []);
  useEffect(() => {
    for (const { metadata } of pods) seenPods.add(metadata.name);
    const deletedPodEvents = events.filter(({ involvedObject }) => !seenPods.has(involvedObject.name ?? ""));
    for (const event of deletedPodEvents) {
      const [name = "", lastLines] = [event.involvedObject.name, event.metadata.annotations?.[lastLinesAnnotation]];
      if (lastLines === undefined) continue;
      seenPods.add(name);
      for (const text of lastLines.split("\n")) addLine(logStrings.deletedPod(labelOf(name)), text, lastSeenMs(event));
    }
  }, [events, pods]);
  // While the Follow checkbox is off, `renderKey` is a constant, so new lines are not rendered.
  const renderKey = isFollowing ? batchCount : -1;
  const rows = useMemo(() => lines.newest(maxShownLines, search).map(rowOf), [renderKey, search]);
  useLayoutEffect(() => {
    if (isFollowing && logBox.current !== null) logBox.current.scrollTop = 0;
  }, [isFollowing, search]);

  return (
    <>
      <div class="bar">
        <Search label={logStrings.search} value={search} onChange={setSearch} />
        {podSelect}
        <label>
          <input
            type="checkbox"
            checked={isFollowing}
            onChange={({ currentTarget }) => setFollowing(currentTarget.checked)}
          />{" "}
          {logStrings.follow}
        </label>
      </div>
      {sources.length > maxFollowedLogs && (
        <p class="quiet">{logStrings.followLimitReached(maxFollowedLogs, sources.length)}</p>
      )}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it must be scrollable by keyboard */}
      <div class="logs" ref={logBox} tabIndex={0} role="log" aria-label={strings.app.logs} aria-live="off">
        <div>
          {rows.length === maxShownLines && <p class="quiet">{logStrings.olderLinesHidden}</p>}
          {rows.length === 0 && <p class="quiet">{search === "" ? logStrings.noOutput : logStrings.noMatches}</p>}
          {rows}
        </div>
      </div>
    </>
  );
}

const timeFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const dateTimeFormat = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });
const timeOf = (atMs: number) => (Date.now() - atMs < 12 * 3_600_000 ? timeFormat : dateTimeFormat).format(atMs);
/** Caches each line's vnode, so that Preact can skip unchanged lines. */
const renderedRows = new WeakMap<LogLine, preact.VNode>();

function rowOf(line: LogLine): preact.VNode {
  const { number, pod, text, atMs } = line;
  const row = renderedRows.get(line) ?? (
    <div key={number} class="line">
      <time>{timeOf(atMs)}</time> <span class={`source colour${colourOf(pod)}`}>{pod}</span> {text}
    </div>
  );
  renderedRows.set(line, row);
  return row;
}

/** Derives a colour from the pod's name, so that it is the same on every page. The factor keeps web and db apart. */
function colourOf(pod: string): number {
  let sum = 0;
  for (const character of pod) sum = (sum * 14 + character.charCodeAt(0)) % 997;
  return sum % 6;
}

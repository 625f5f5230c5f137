import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Event } from "../../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../../kinds/kind.ts";
import { command } from "../../../../diagnosis/command_text.ts";
import { lastSeenMs } from "../../../../diagnosis/pod_view.ts";
import { lastLinesAnnotation } from "../../../../wherry_api/cluster/event_history.ts";
import { Card, Command, Search } from "../../components.tsx";
import { LiveLogs, sourcesOf } from "../../live_logs.ts";
import type { App } from "../../model/apps.ts";
import { type LogLine, LogLines } from "../../model/log_lines.ts";
import { strings } from "../../strings.ts";

const [maxStoredLines, maxShownLines] = [20_000, 200];
/** Each followed log is a stream on the one connection, which watches also use. */
const maxFollowed = 50;
/** Limits the work for a container that logs quickly. */
const drawEveryMs = 200;

interface LogsProps {
  readonly app: App;
  /** The app's events, which include the last lines of crashed containers. */
  readonly events: readonly Observed<Event>[];
}

/** Merges the logs of an app's running and terminated containers with the last lines of its deleted pods. */
export function Logs({ app, events }: LogsProps) {
  const [only, setOnly] = useState("");
  const pod = app.pods.find(({ metadata }) => metadata.name === only);
  const pods = pod === undefined ? app.pods : [pod];
  const target =
    pod !== undefined ? [only] : [`${app.typeName}/${app.name}`, ...(app.typeName === "pod" ? [] : ["--all-pods"])];
  // The logs command does not accept a CronJob.
  const named = app.typeName === "cronjob" && pod === undefined ? [app.pods.at(-1)?.metadata.name ?? app.name] : target;
  const choice = useMemo(
    () => (
      <select aria-label={strings.app.pod} value={only} onChange={({ currentTarget }) => setOnly(currentTarget.value)}>
        <option value="">{strings.logs.allPods}</option>
        {app.pods.map(({ metadata: { name } }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    ),
    [app.pods.map(({ metadata }) => metadata.name).join(), only],
  );
  return (
    <Card title={strings.app.logs}>
      <Lines key={pod?.metadata.uid} pods={pods} events={pod === undefined ? events : []} choice={choice} />
      <Command line={command(["logs", "-f", ...named, "--all-containers", "--prefix"], app.namespace)} />
    </Card>
  );
}

interface LinesProps extends Pick<App, "pods">, Pick<LogsProps, "events"> {
  readonly choice: preact.VNode;
}

function Lines({ pods, events, choice }: LinesProps) {
  const [search, setSearch] = useState("");
  const [isFollowing, setFollowing] = useState(true);
  const [added, setAdded] = useState(0);
  const box = useRef<HTMLDivElement>(null);
  const { lines, add, live, seenPods } = useMemo(() => {
    const all = new LogLines(maxStoredLines);
    let isDue = false;
    const addLine = (label: string, text: string, atMs: number) => {
      all.add(label, text, atMs);
      if (isDue) return;
      isDue = true;
      setTimeout(() => {
        isDue = false;
        setAdded((count) => count + 1);
      }, drawEveryMs);
    };
    return { lines: all, add: addLine, live: new LiveLogs(addLine), seenPods: new Set<string>() };
  }, []);
  const sources = useMemo(() => sourcesOf(pods), [pods]);
  useEffect(() => live.follow(sources.slice(0, maxFollowed)), [sources]);
  useEffect(() => () => live.follow([]), []);
  useEffect(() => {
    for (const { metadata } of pods) seenPods.add(metadata.name);
    const gone = events.filter(({ involvedObject }) => !seenPods.has(involvedObject.name ?? ""));
    for (const event of gone) {
      const [name = "", last] = [event.involvedObject.name, event.metadata.annotations?.[lastLinesAnnotation]];
      if (last === undefined) continue;
      seenPods.add(name);
      for (const text of last.split("\n")) add(strings.logs.gone(name), text, lastSeenMs(event));
    }
  }, [events, pods]);
  // If following is off, the lines do not move.
  const version = isFollowing ? added : -1;
  const rows = useMemo(() => lines.newest(maxShownLines, search).map(rowOf), [version, search]);
  useLayoutEffect(() => {
    if (isFollowing && box.current !== null) box.current.scrollTop = 0;
  }, [isFollowing, search]);

  return (
    <>
      <div class="bar">
        <Search name={strings.logs.search} value={search} set={setSearch} />
        {choice}
        <label>
          <input
            type="checkbox"
            checked={isFollowing}
            onChange={({ currentTarget }) => setFollowing(currentTarget.checked)}
          />{" "}
          {strings.logs.follow}
        </label>
      </div>
      {sources.length > maxFollowed && <p class="quiet">{strings.logs.some(maxFollowed, sources.length)}</p>}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it must be scrollable by keyboard */}
      <div class="logs" ref={box} tabIndex={0} role="log" aria-label={strings.app.logs} aria-live="off">
        <div>
          {rows.length === maxShownLines && <p class="quiet">{strings.logs.dropped}</p>}
          {rows.length === 0 && <p class="quiet">{search === "" ? strings.logs.waiting : strings.logs.notFound}</p>}
          {rows}
        </div>
      </div>
    </>
  );
}

const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const calendar = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });
const timeOf = (atMs: number) => (Date.now() - atMs < 12 * 3_600_000 ? clock : calendar).format(atMs);
/** Reusing a line's vnode lets Preact skip it. */
const drawn = new WeakMap<LogLine, preact.VNode>();

function rowOf(line: LogLine): preact.VNode {
  const { number, pod, text, atMs } = line;
  const row = drawn.get(line) ?? (
    <div key={number} class="line">
      <time>{timeOf(atMs)}</time> <span class={`source colour${colourOf(pod)}`}>{pod}</span> {text}
    </div>
  );
  drawn.set(line, row);
  return row;
}

/** A pod has the same colour on every page. */
function colourOf(pod: string): number {
  let sum = 0;
  for (const character of pod) sum = (sum * 31 + character.charCodeAt(0)) % 997;
  return sum % 6;
}

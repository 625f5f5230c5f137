import { useMemo, useState } from "preact/hooks";
import { appCommand, serviceCommand, wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { parseTypedPeriod, typedTimeExamples } from "../../../../lib/typed_time.ts";
import type { LogLine, LogQuery } from "../../../../wherry_api/metrics/logs.ts";
import { Card, Command, Search } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { logScopeOf, subjectOfProject, subjectOfWorkloads } from "../../model/metrics/subject.ts";
import { strings } from "../../strings.ts";
import { serviceFilter } from "../project/service_filter.tsx";
import type { ProjectTabProps } from "../project/use_project.ts";
import { logStrings } from "./log_strings.ts";
import { LogViewer } from "./log_viewer.tsx";

const contextLines = 5;

/** The logs of a plain workload's present and former pods. */
export function Logs({ app, initialPod = "" }: { readonly app: App; readonly initialPod?: string }) {
  const [selectedPod, setSelectedPod] = useState(initialPod);
  const podNames = app.pods.map(({ metadata }) => metadata.name);
  const pod = podNames.includes(selectedPod) ? selectedPod : undefined;
  const podSelect = useMemo(
    () => (
      <select
        aria-label={strings.app.pod}
        value={selectedPod}
        onChange={({ currentTarget }) => setSelectedPod(currentTarget.value)}
      >
        <option value="">{logStrings.allPods}</option>
        {podNames.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    ),
    [podNames.join(), selectedPod],
  );
  const hasOneContainer = app.template.containers.length + (app.template.initContainers?.length ?? 0) === 1;
  const labelOf = ({ service, pod: name, container }: LogLine) => {
    if (name === undefined) return service;
    const label = hasOneContainer ? name : `${name}/${container}`;
    return podNames.includes(name) ? label : logStrings.deletedPod(label);
  };
  return (
    <Card title={strings.app.logs} actions={podSelect}>
      <LogSearch scope={{ ...logScopeOf(subjectOfWorkloads(app.namespace, [app])), pod }} labelOf={labelOf} />
      <Command line={wherryCommand(["logs", pod ?? `${app.typeName}/${app.name}`, "--until", "now"], app.namespace)} />
    </Card>
  );
}

/** The logs of an app's services, or of the one that the URL names. */
export function ProjectLogs({ project, params: [service] }: ProjectTabProps) {
  const { apps, serviceSelect, selected } = serviceFilter(project, "logs", service);
  const flags = ["--since", "1h", "-f"];
  const command = selected
    ? serviceCommand("logs", project, selected, ...flags)
    : appCommand("logs", project, ...flags);
  return (
    <Card title={strings.app.logs} actions={serviceSelect}>
      <LogSearch scope={logScopeOf(subjectOfProject(project, apps))} />
      {project.origin === "compose" && <Command line={command} />}
    </Card>
  );
}

interface LogSearchProps {
  readonly scope: LogQuery;
  readonly labelOf?: (line: LogLine) => string;
}

function LogSearch({ scope, ...viewer }: LogSearchProps) {
  const [form, setForm] = useState({
    text: "",
    since: "",
    until: "",
    kind: "output",
    regex: false,
    context: false,
    follow: true,
  });
  const change = (fields: Partial<typeof form>) => setForm((old) => ({ ...old, ...fields }));
  const typed = [form.since, form.until];
  const [since, until] = typed.map((text) => text.trim() || undefined);
  const period = useMemo(() => parseTypedPeriod(since, until, Date.now()), typed);
  const invalidTime = Number.isNaN(period.sinceMs)
    ? since
    : Number.isNaN(period.untilMs)
      ? (until ?? since)
      : undefined;
  const query: LogQuery = {
    ...scope,
    ...(form.kind !== "output" && { stream: "requests", pod: undefined }),
    ...(form.kind === "failed" && { status: "5xx" }),
    ...(form.text !== "" && (form.regex ? { regex: form.text } : { grep: form.text })),
    ...(form.text !== "" && form.context && { context: contextLines }),
    ...period,
  };
  const timeInput = (name: "since" | "until") => (
    <input
      class="log-time"
      aria-label={logStrings[name]}
      placeholder={logStrings[`${name}Hint`]}
      onChange={({ currentTarget }) => change({ [name]: currentTarget.value })}
    />
  );
  const checkbox = (name: "regex" | "context" | "follow") => (
    <label>
      <input type="checkbox" checked={form[name]} onChange={() => change({ [name]: !form[name] })} /> {logStrings[name]}
    </label>
  );
  return (
    <>
      <div class="bar">
        <Search label={logStrings.search} value={form.text} onChange={(text) => change({ text })} />
        <select
          aria-label={logStrings.kind}
          value={form.kind}
          onChange={({ currentTarget }) => change({ kind: currentTarget.value })}
        >
          {Object.entries(logStrings.kinds).map(([kind, title]) => (
            <option key={kind} value={kind}>
              {title}
            </option>
          ))}
        </select>
        {timeInput("since")}
        {timeInput("until")}
        {form.text !== "" && checkbox("regex")}
        {form.text !== "" && checkbox("context")}
        {query.untilMs === undefined && checkbox("follow")}
      </div>
      {invalidTime && (
        <p class="log-note" role="alert">
          {logStrings.invalidTime(invalidTime, typedTimeExamples)}
        </p>
      )}
      <LogViewer query={invalidTime ? undefined : query} isFollowing={form.follow} {...viewer} />
    </>
  );
}

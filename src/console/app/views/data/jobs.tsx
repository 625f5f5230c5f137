/**
 * Shows the progress and result of data jobs: the backups, restores and undeletes that a server runs. These are not
 * Kubernetes Jobs.
 */

import { useEffect, useState } from "preact/hooks";
import { ageOf } from "../../../../lib/duration.ts";
import { type DataJob, dataPath } from "../../../../wherry_api/storage/data_api.ts";
import { Card } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { Badge, Notice } from "../../ui/index.ts";
import { ServerText } from "../server_text.tsx";
import { strings } from "./strings.ts";

const text = strings.jobs;
const tones = { running: "info", succeeded: "good", incomplete: "warning", failed: "bad", interrupted: "bad" } as const;
const dayMs = 86_400_000;

/** Polls the jobs of the given kinds, newest first. Calls `onFinished` whenever a job stops running. */
export function useJobs(kinds: readonly DataJob["kind"][], onFinished: () => void) {
  const [pollIntervalMs, setPollIntervalMs] = useState(10_000);
  const { value, refresh } = usePolled<{ readonly items: readonly DataJob[] }>(`${dataPath}/jobs`, pollIntervalMs);
  const jobs = (value?.items ?? [])
    .filter(({ kind }) => kinds.includes(kind))
    .sort((a, b) => b.startedAt.localeCompare(a.startedAt));
  const isRunning = jobs.some(({ state }) => state === "running");
  const finishedIds = value && jobs.flatMap(({ id, state }) => (state === "running" ? [] : [id])).join();
  const [knownFinishedIds, setKnownFinishedIds] = useState(finishedIds);
  useEffect(() => setPollIntervalMs(isRunning ? 1000 : 10_000), [isRunning]);
  useEffect(() => {
    if (knownFinishedIds !== undefined && finishedIds !== undefined && finishedIds !== knownFinishedIds) onFinished();
    setKnownFinishedIds(finishedIds);
  }, [finishedIds]);
  return { jobs, refresh };
}

export function JobCards({ jobs, nowMs }: { readonly jobs: readonly DataJob[]; readonly nowMs: number }) {
  const recent = jobs.filter(
    ({ state, updatedAt }) => nowMs - Date.parse(updatedAt) < (state === "succeeded" ? dayMs : 7 * dayMs),
  );
  return (
    <>
      {recent.map((job) => (
        <JobCard key={job.id} job={job} nowMs={nowMs} />
      ))}
    </>
  );
}

function JobCard({ job, nowMs }: { readonly job: DataJob; readonly nowMs: number }) {
  const { kind, subject, state, progress, lines, omittedLines, error } = job;
  const isRunning = state === "running";
  // An undelete that has succeeded may have left something in the trash, or something to do.
  const showsWarnings = state === "incomplete" || (kind === "undelete" && state === "succeeded");
  const warnings = showsWarnings ? lines.filter(({ isWarning }) => isWarning) : [];
  const badge = (
    <span role="status">
      <Badge tone={tones[state]}>{text.states[state]}</Badge>
    </span>
  );
  return (
    <Card title={`${text.kinds[kind]} ${subject.replace(/^namespace /, "")}`} actions={badge}>
      <p class="quiet">
        {text.startedBy(job.user, ageOf(job.startedAt, Math.max(nowMs, Date.parse(job.updatedAt))), job.server)}{" "}
        {isRunning && text.runsInBackground}
      </p>
      {isRunning && (
        <p>
          <progress class="wide" aria-label={text.progress} value={progress?.fraction} />
          {progress?.text ?? lines.at(-1)?.text}
        </p>
      )}
      {state === "interrupted" && <Notice tone="bad">{text.interrupted}</Notice>}
      {error !== undefined && (
        <p class="failure">
          <ServerText text={error} />
        </p>
      )}
      {warnings.length > 0 && (
        <Notice tone="warning">
          <div class="lines">
            <ServerText text={warnings.map((line) => line.text).join("\n")} />
          </div>
        </Notice>
      )}
      {lines.length > 0 && (
        <details>
          <summary>{text.details}</summary>
          <div class="lines mono">
            {omittedLines > 0 && `${text.omitted(omittedLines)}\n`}
            <ServerText text={lines.map((line) => line.text).join("\n")} />
          </div>
        </details>
      )}
    </Card>
  );
}

import { readObject } from "../../client/rest/object.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import { humanDuration } from "../../lib/duration.ts";
import { eventLines } from "./events.ts";
import { annotationLines, controlledByLines, formatRfc1123, keyValueLines } from "./lines.ts";
import { podTemplateLines } from "./pod_template.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeJob({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, spec, status } = await readObject(api, jobKind, namespace, name);
  const { startTime, completionTime, active = 0, ready, succeeded = 0, failed = 0 } = status;
  const activeText = ready === undefined ? `${active} Active` : `${active} Active (${ready} Ready)`;
  const involvedObject = { kind: "Job", namespace: metadata.namespace, name, uids: [metadata.uid] };
  const lines = [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    `Selector:\t${selectorString(spec.selector)}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    ...controlledByLines(metadata),
    `Parallelism:\t${spec.parallelism ?? "<unset>"}`,
    `Completions:\t${spec.completions ?? "<unset>"}`,
  ];
  if (spec.completionMode !== undefined) lines.push(`Completion Mode:\t${spec.completionMode}`);
  if (spec.suspend !== undefined) lines.push(`Suspend:\t${spec.suspend}`);
  if (spec.backoffLimit !== undefined) lines.push(`Backoff Limit:\t${spec.backoffLimit}`);
  if (spec.ttlSecondsAfterFinished !== undefined)
    lines.push(`TTL Seconds After Finished:\t${spec.ttlSecondsAfterFinished}`);
  if (startTime !== undefined) lines.push(`Start Time:\t${formatRfc1123(startTime)}`);
  if (completionTime !== undefined) lines.push(`Completed At:\t${formatRfc1123(completionTime)}`);
  if (startTime !== undefined && completionTime !== undefined)
    lines.push(`Duration:\t${humanDuration(Date.parse(completionTime) - Date.parse(startTime))}`);
  if (spec.activeDeadlineSeconds !== undefined) lines.push(`Active Deadline Seconds:\t${spec.activeDeadlineSeconds}s`);
  lines.push(`Pods Statuses:\t${activeText} / ${succeeded} Succeeded / ${failed} Failed`);
  if (spec.completionMode === "Indexed") lines.push(`Completed Indexes:\t${status.completedIndexes || "<none>"}`);
  return [
    ...lines,
    "Pod Template:",
    ...podTemplateLines(spec.template, "  "),
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

export async function describeCronJob({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, spec, status } = await readObject(api, cronJobKind, namespace, name);
  const job = spec.jobTemplate.spec;
  const deadline = spec.startingDeadlineSeconds;
  const active = (status.active ?? []).map((reference) => reference.name ?? "").join(", ");
  const involvedObject = { kind: "CronJob", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `Schedule:\t${spec.schedule}`,
    `Concurrency Policy:\t${spec.concurrencyPolicy ?? ""}`,
    `Suspend:\t${spec.suspend === true ? "True" : "False"}`,
    `Successful Job History Limit:\t${spec.successfulJobsHistoryLimit ?? "<unset>"}`,
    `Failed Job History Limit:\t${spec.failedJobsHistoryLimit ?? "<unset>"}`,
    `Starting Deadline Seconds:\t${deadline === undefined ? "<unset>" : `${deadline}s`}`,
    `Selector:\t${job?.selector === undefined ? "<unset>" : selectorString(job.selector)}`,
    `Parallelism:\t${job?.parallelism ?? "<unset>"}`,
    `Completions:\t${job?.completions ?? "<unset>"}`,
    "Pod Template:",
    ...podTemplateLines(job?.template, "  "),
    `Last Schedule Time:\t${status.lastScheduleTime === undefined ? "<unset>" : formatRfc1123(status.lastScheduleTime)}`,
    `Active Jobs:\t${active || "<none>"}`,
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

/**
 * Formats Git sources for `wherry source list` and `wherry source show`. A Git source is a repository that the cluster
 * polls and deploys from.
 */

import { domainTexts } from "../../apps/compose/syntax/domain_text.ts";
import { settingNames, sourcePolicyNames } from "../../apps/model/settings/schema.ts";
import { flagWords, policyTable, settingTable, settingTexts } from "../../apps/model/settings/table.ts";
import type { Source } from "../../apps/sources/definition/source.ts";
import { issueText, objectText, shortCommit, stateText } from "../../apps/sources/definition/source_text.ts";
import type { Commit } from "../../apps/sources/git/git.ts";
import { formatGoDuration } from "../../kinds/meta/timestamp.ts";
import { ageOf } from "../../lib/duration.ts";
import { alignTabs, kubectlDescribeTabStops, kubectlTableTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";
import { previewLines, previewLoginLines } from "./preview_flags.ts";

/** Lists the objects that have been removed from the repository. */
export const formatRemovedObjects = ({ status, namespace }: Source): string =>
  status.removed.map((object) => objectText(object, namespace)).join(", ");

export const rolloutLines = ({ status, namespace }: Source): string[] =>
  (status.rollouts ?? []).map((one) => issueText(one, status, namespace));

/** Describes each setting in the cluster that overrides the repository, with the command that reverts it. */
export const overrideLines = ({ status, namespace }: Source): string[] =>
  status.drift.flatMap(({ object, override }) =>
    override ? `${objectText(object, namespace)}: ${override.message}. To revert that, run: ${override.command}` : [],
  );

const ago = (time: string | undefined, nowMs: number) => (time === undefined ? "<never>" : `${ageOf(time, nowMs)} ago`);

/** Counts sources by state, such as "1 waiting, 3 synced". */
export const sourceCounts = (sources: readonly Source[]): string =>
  Array.from(
    Map.groupBy(sources, stateText),
    ([state, group]) => `${group.length} ${state.replace(/(?<=[a-z])[A-Z]/g, " $&").toLowerCase()}`,
  ).join(", ");

export function sourceTable(sources: readonly Source[], nowMs: number): string {
  const rows = sources.map((source) => [
    source.name,
    source.namespace,
    stateText(source),
    source.status.applied === undefined ? "<none>" : shortCommit(source.status.applied.commit),
    ago(source.checkedAt, nowMs),
    source.spec.url,
  ]);
  const head = ["NAME", "NAMESPACE", "STATE", "COMMIT", "CHECKED", "URL"];
  return alignTabs([head, ...rows].map((row) => row.map(printable).join("\t")).join("\n"), kubectlTableTabStops);
}

function settingRows({ spec }: Source): [title: string, text: string][] {
  const table = { ...settingTable, ...policyTable };
  return [...settingNames, ...sourcePolicyNames].flatMap((name) => {
    if (name === "host" || name === "domains" || name === "variables") return [];
    const separator = ["redirects", "passwords", "allowFrom", "schedules"].includes(name) ? "\n" : ", ";
    return [[table[name].title ?? flagWords(table[name]), settingTexts(table[name], spec[name]).join(separator)]];
  });
}

function gitProviderRows(
  { webhook, commitStatus }: Source,
  nowMs: number,
): [title: string, text: string | undefined][] {
  const delivery = webhook?.lastDelivery;
  const report = commitStatus?.lastReport;
  return [
    [
      "Webhook",
      webhook &&
        (delivery ? `${delivery.result} (${delivery.provider}, ${ago(delivery.at, nowMs)})` : "no delivery yet"),
    ],
    ["Commit status", commitStatus && `${commitStatus.context} at ${commitStatus.apiUrl}`],
    ["Last report", report && `${shortCommit({ id: report.commit })} ${report.state} (${ago(report.at, nowMs)})`],
    ["Report error", commitStatus?.error],
  ];
}

function previewRows({ previews }: Source): [title: string, text: string | undefined][] {
  if (previews === undefined) return [];
  const { branches, domain, limit, ttlMs, variables, allowEgress, error } = previews;
  const rule = `${branches.join(", ")} at *.${domain}; at most ${limit}, for ${formatGoDuration(ttlMs)} after a push`;
  return [
    ["Previews", [rule, ...previewLines(previews)].join("\n")],
    ["Preview login", previewLoginLines(previews).join("\n")],
    ["Preview variables", variables.join(", ")],
    ["Preview egress", allowEgress.join(", ")],
    ["Preview error", error],
  ];
}

export function sourceDetails(source: Source, nowMs: number): string {
  const { name, namespace, spec, status, pausedBy } = source;
  const { applied, applying, build, error } = status;
  const commitText = (commit: Commit | undefined) =>
    commit && `${shortCommit(commit)} ${commit.subject} (${commit.author}, ${ago(commit.time, nowMs)})`;
  const driftLines = status.drift.flatMap(({ object, isMissing, fields, override }) =>
    override ? [] : `${objectText(object, namespace)}: ${isMissing ? "missing" : fields.join(", ")}`,
  );
  const remedy = applied?.error
    ? "The commit was not applied completely. Fix its error first"
    : `To revert it, run: wherry source sync ${name}`;
  const revertHint = driftLines.length === 0 ? [] : [remedy];
  const history = (status.history ?? []).map(
    ({ commit, at, isOk }) =>
      `${shortCommit(commit)} ${commit.subject} (${isOk ? "applied" : "failed"} ${ago(at, nowMs)})`,
  );
  const approveHint =
    error?.commit && `To accept that, run: wherry source approve ${name} ${shortCommit(error.commit)}`;
  // Hazards are risky changes. A commit that has hazards waits for the user's approval.
  const outcome: [title: string, text: string | undefined][] =
    error?.hazards === undefined
      ? [
          ["Failed commit", commitText(error?.commit)],
          ["Error", error?.message],
          ["Not rolled back", error?.notRolledBack],
          ["Last log lines", error?.logLines?.join("\n")],
        ]
      : [
          ["Waiting commit", commitText(error.commit)],
          [
            "Hazards",
            [...error.hazards.map(({ id, message, remedy }) => `${id}: ${message}. ${remedy}`), approveHint].join("\n"),
          ],
        ];
  const rows: [title: string, text: string | undefined][] = [
    ["Name", name],
    ["Namespace", namespace],
    ["State", pausedBy === undefined ? stateText(source) : `Paused by ${pausedBy}`],
    ["Repository", spec.url],
    ["Ref", spec.ref || "<default branch>"],
    ["Path", spec.path || "."],
    ["Type", source.isDockerfileApp ? "Dockerfile" : source.type],
    ["Compose project", source.project],
    ["Host", domainTexts(spec).join("\n")],
    ["URL", status.urls?.join("\n")],
    ...settingRows(source),
    ["Variables", source.variables.join(", ")],
    ["Credentials", source.credentials.join(", ")],
    ["Runs as", source.user],
    ["Interval", formatGoDuration(spec.intervalSeconds * 1000)],
    ["Prune", String(spec.prune)],
    ["Auto rollback", String(spec.autoRollback === true)],
    ...gitProviderRows(source, nowMs),
    ...previewRows(source),
    ["Last check", ago(source.checkedAt, nowMs)],
    ["Commit", commitText(applied?.commit) ?? "<none>"],
    ["Applied", applied && ago(applied.at, nowMs)],
    ["Applying", pausedBy === undefined ? commitText(applying) : undefined],
    [
      "Last build",
      build && `${shortCommit(build.commit)}, ${build.state}. For its log, run: wherry source logs ${name}`,
    ],
    ...outcome,
    ["Rollout", error?.reason === "Degraded" ? undefined : rolloutLines(source).join("\n")],
    ["Drift", [...driftLines, ...revertHint, ...overrideLines(source)].join("\n") || "<none>"],
    ["Removed from Git", formatRemovedObjects(source)],
    ["Warnings", status.warnings?.join("\n") ?? ""],
    ["Notes", status.notes.join("\n")],
    ["History", history.join("\n")],
  ];
  const lines = rows.flatMap(([title, text]) =>
    text ? text.split("\n").map((line, index) => `${index === 0 ? `${title}:` : ""}\t${printable(line)}`) : [],
  );
  return alignTabs(lines.join("\n"), kubectlDescribeTabStops);
}

/**
 * Formats the output of `wherry releases`, an app's deploy history. Control characters are removed from every field,
 * because any user with write access to the namespace can modify a stored release.
 */

import type { ReleaseLog } from "../../apps/deploy/protocol/protocol.ts";
import { descriptionOf, partsOfRelease } from "../../apps/model/releases/change_summary.ts";
import type { Release } from "../../apps/model/releases/release.ts";
import { ownerTextOf } from "../../apps/model/releases/release.ts";
import { shortCommit } from "../../apps/sources/definition/source_text.ts";
import { ageOf } from "../../lib/duration.ts";
import { alignTabs, kubectlDescribeTabStops, kubectlTableTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

/** The suffix is that of `git describe --dirty`. */
const commitCell = ({ commit }: Release) =>
  commit === undefined ? "<none>" : shortCommit(commit) + (commit.hasUncommittedFiles ? "-dirty" : "");

function commitLines({ commit }: Release): string[] {
  if (commit === undefined) return [];
  const suffix = commit.hasUncommittedFiles ? ", with uncommitted files" : "";
  return [`${shortCommit(commit)} ${commit.subject} (${commit.author})${suffix}`];
}

export function releaseTable(releases: readonly Release[], nowMs: number, isProject: boolean): string {
  const rows = releases.map((release) => [
    String(release.number),
    release.outcome,
    ageOf(release.at, nowMs),
    release.user,
    release.via,
    commitCell(release),
    descriptionOf(release, isProject),
  ]);
  const headerRow = ["RELEASE", "OUTCOME", "AGE", "USER", "VIA", "COMMIT", "DESCRIPTION"];
  return alignTabs([headerRow, ...rows].map((row) => row.map(printable).join("\t")).join("\n"), kubectlTableTabStops);
}

/** Leaves out the lines about objects, which repeat the changes. */
const projectLogLines = (release: Release, log: string) =>
  log
    .split("\n")
    .filter((line) => !/^[A-Z]\w+ \S+ (created|configured|deleted)$/.test(line))
    .map((line) => (line.startsWith("error: ") ? ownerTextOf(release, line) : line));

export function releaseDetails(
  release: Release,
  { log, buildLog, containerLogs }: ReleaseLog,
  isProject: boolean,
): string {
  const { images, changes, failure = release.applyFailure } = release;
  const rows: [title: string, lines: readonly string[]][] = [
    ["Release", [String(release.number)]],
    ["Outcome", [release.outcome]],
    ["Failure", failure === undefined ? [] : [isProject ? ownerTextOf(release, failure) : failure]],
    ["Meanwhile", release.harmToOldVersion === undefined ? [] : [release.harmToOldVersion]],
    ["Not rolled back", release.notRolledBack === undefined ? [] : [release.notRolledBack]],
    ["Started", [release.at]],
    ["User", [release.user]],
    ["Via", [release.source === undefined ? release.via : `the Git source ${release.source}`]],
    ["Restores", release.restores === undefined ? [] : [`release ${release.restores}`]],
    ["Backup", release.backup === undefined ? [] : [release.backup]],
    ["Commit", commitLines(release)],
    ["Images", images.map(({ container, image, id }) => `${container}: ${image}${id ? ` (${id})` : ""}`)],
    [
      "Changes",
      isProject
        ? partsOfRelease(release)
        : changes.flatMap(({ object, action, fields }) => [`${action} ${object}`, ...fields.map((f) => `  ${f}`)]),
    ],
    ["Build log", buildLog === "" ? [] : buildLog.trimEnd().replaceAll("\t", "  ").split("\n")],
    ["Log", log === "" ? [] : isProject ? projectLogLines(release, log) : log.split("\n")],
  ];
  const lines = rows.flatMap(([title, texts]) =>
    texts.map((text, index) => `${index === 0 ? `${title}:` : ""}\t${printable(text)}`),
  );
  const logs = containerLogs.flatMap((one) => [
    "",
    `Log of the ${one.hasFailed ? "failed" : "previous"} container ${one.container} (${one.pod}):`,
    ...(one.lines.length > 0 ? one.lines : ["(no output)"]).map((line) => `  ${line}`),
  ]);
  return [alignTabs(lines.join("\n"), kubectlDescribeTabStops), ...logs.map(printable)].join("\n");
}

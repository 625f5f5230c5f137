/** What `status`, alerts and the console say about automatic updates. Pure. */

import { appCommand, namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { ageOf } from "../../lib/duration.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import { type AppUpdates, type UpdatedNamespace, updatesOf } from "../../wherry_api/deploy/updates.ts";
import { egressAdvice, egressCaveat } from "../../wherry_api/storage/fork_egress.ts";
import { objectName } from "../compose/project/names.ts";
import { fixedVersionsText } from "../deploy/policy/fixed_versions.ts";
import { releasesKey, updateLogKey } from "../model/record/keys.ts";
import { appliedReleases, parseReleases } from "../model/releases/release.ts";

/** The ConfigMap of a deployment record. */
interface RecordObject {
  readonly metadata: { readonly name?: string | undefined; readonly namespace?: string | undefined };
  readonly data?: Readonly<Record<string, string>> | undefined;
}

export interface UpdateReport extends Pick<AppUpdates, "namespace" | "app" | "schedule" | "checkedAt" | "updatedAt"> {
  /** The services that are built, and therefore not updated. */
  readonly built: readonly string[];
  readonly summary: string;
  readonly problems: readonly Finding[];
}

/** Less than a day, so that the second of two daily checks counts. */
const registryGraceMs = 20 * 3_600_000;

export function updateReports(
  namespaces: readonly UpdatedNamespace[],
  records: readonly RecordObject[],
  nowMs: number,
): UpdateReport[] {
  return updateStates(namespaces, records, nowMs).map(({ report, entry, openFailure, log, reportsObstacle }) => ({
    ...report,
    problems: [
      ...(openFailure ? [failureFinding(entry, openFailure, log)] : []),
      ...(reportsObstacle ? obstacleFindings(entry) : []),
    ],
  }));
}

/** Has no findings, so that the console's bundle does not need their texts. */
export function updateStates(namespaces: readonly UpdatedNamespace[], records: readonly RecordObject[], nowMs: number) {
  return namespaces.flatMap(updatesOf).flatMap((entry) => {
    const { namespace, app, schedule, checkedAt, updatedAt, running, obstacle, failure, unchecked = [] } = entry;
    const name = `wherry-project.${objectName(app)}`;
    const data = records.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name)?.data;
    if (schedule === undefined || data === undefined) return [];
    const releases = appliedReleases(parseReleases(data[releasesKey]));
    const [current] = releases;
    const built = (current?.images ?? []).flatMap((one) =>
      one.image.startsWith(builtImagePrefix) ? one.container : [],
    );
    const ago = (at: string) => `${ageOf(at, Math.max(nowMs, Date.parse(at)))} ago`;
    const isDown =
      failure?.production === "failed" && current?.number === failure.release && current.outcome !== "deployed";
    // Another deploy leaves the app unpatched, unless it brings that image or names another tag.
    const isUnpatched = failure?.images.some(({ tag, id }) =>
      current?.images.some(({ image, exact }) => image === tag && !exact?.content.startsWith(id)),
    );
    const summary = [
      `${checkedAt ? `checked ${ago(checkedAt)}` : "not checked yet"}, ${updatedAt ? `updated ${ago(updatedAt)}` : "never updated"}`,
      ...(current?.via === "auto-update" ? (entry.notes ?? []).map((note) => `note: ${note}`) : []),
      running && `updating ${tagsOf(running)}`,
      failure && (isDown || isUnpatched) && `an update of ${tagsOf(failure)} has failed`,
      obstacle?.kind === "registry" && `the last check failed: ${obstacle.text}`,
      built.length > 0 && `built, and therefore not updated: ${[...new Set(built)].join(", ")}`,
      unchecked.length > 0 && `not pulled from a registry, and therefore not updated: ${unchecked.join(", ")}`,
      fixedVersionsText((current?.images ?? []).flatMap(({ image }) => (unchecked.includes(image) ? [] : image))),
    ];
    const hasOwnerActed = (since = 0) => releases.some(({ number, via }) => number > since && via !== "auto-update");
    const isOpen = failure?.production === "failed" ? isDown : isUnpatched;
    const text = oneLine(summary.filter(Boolean).join("; "));
    return {
      report: { namespace, app, schedule, checkedAt, updatedAt, built: [...new Set(built)], summary: text },
      entry,
      openFailure: isOpen ? failure : undefined,
      log: data[updateLogKey],
      reportsObstacle: !isDown && !hasOwnerActed(obstacle?.release),
    };
  });
}

const tagsOf = ({ images }: { readonly images: readonly { readonly tag: string }[] }) =>
  [...new Set(images.map(({ tag }) => tag))].join(", ");

/** The editors of the namespace can write these texts. */
const oneLine = (text: string) => text.replace(/\p{Cc}/gu, " ");

const pullCommand = ({ app, namespace }: AppUpdates) =>
  wherryCommand(["deploy", "--name", app, "--saved-files", "--pull"], namespaceToName({ name: app, namespace }));

const productionTexts = {
  unchanged: "its rehearsal, so production was not changed",
  rolledBack: "in production, and the previous images run again",
  failed: "in production, and was not rolled back",
};

function failureFinding(entry: AppUpdates, failure: NonNullable<AppUpdates["failure"]>, log = ""): Finding {
  const { namespace, app, allowEgress = [] } = entry;
  const { production, text, undoCommand } = failure;
  const quote = log && `. Last log lines: ${log.slice(-800).replaceAll("\n", " | ")}`;
  const hint = production === "unchanged" ? `. If it needs an outside host to start, deploy with ${egressAdvice}` : "";
  // A change of the list forgets such a failure, so this is the list that the rehearsal had.
  const where =
    production === "unchanged" && allowEgress.length > 0
      ? `its rehearsal, and was not deployed, but ${egressCaveat(allowEgress)}`
      : productionTexts[production];
  const isDown = production === "failed";
  return {
    id: "UpdateFailed",
    about: `${namespace}/${app}`,
    severity: isDown ? "high" : "medium",
    finding: oneLine(`the update of ${app} to a newer ${tagsOf(failure)} failed ${where}: ${text}${hint}${quote}`),
    risk: isDown
      ? "the app may be down. Going back with its data loses every write since the update began"
      : "that image is not tried again, so the app lacks its fixes",
    command: isDown ? (undoCommand ?? appCommand("releases", { name: app, namespace })) : pullCommand(entry),
    autoFixable: false,
  };
}

function obstacleFindings(entry: AppUpdates): Finding[] {
  const { namespace, app, obstacle, dueAfter = "" } = entry;
  if (obstacle === undefined) return [];
  const isRegistry = obstacle.kind === "registry";
  if (isRegistry && Date.parse(dueAfter) - Date.parse(obstacle.since) < registryGraceMs) return [];
  const event = isRegistry
    ? `${app} could not be checked for updates since ${obstacle.since}`
    : `the automatic update of ${app} was skipped`;
  return [
    {
      id: isRegistry ? "UpdateCheckFails" : "UpdateSkipped",
      about: `${namespace}/${app}`,
      severity: "medium",
      finding: oneLine(`${event}: ${obstacle.text}`),
      risk: "the app gets no security fixes",
      command: pullCommand(entry),
      autoFixable: false,
    },
  ];
}

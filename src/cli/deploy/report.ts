/** Prints the outcome of `wherry deploy`. */

import { previewWithImages } from "../../apps/apply/images/resolve.ts";
import { type Preview, type PreviewOptions, withEdits } from "../../apps/check/preview.ts";
import type { DeployResult } from "../../apps/deploy/deploy_app.ts";
import { continuationText, failureDetails } from "../../apps/judge/trial/conclusion.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { type Bundle, deploymentIdOf } from "../../apps/model/bundle.ts";
import { domainsOf } from "../../apps/model/objects/exposure.ts";
import { keyOf, refOf } from "../../apps/model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../../apps/model/objects/workloads.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases, savedLogsHint } from "../../apps/model/releases/release.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { SecretMasker } from "../../lib/secret_masker.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../cli.ts";
import { checkPreview } from "../compose/hazards.ts";
import { ExitError, withFailure } from "../errors.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { adviseTrustingCa } from "../output/trust_internal_ca.ts";
import { reportRelayStanding } from "../relay/after_deploy.ts";
import { printAddresses } from "./addresses.ts";

export interface DeployedApp {
  readonly name: string;
  readonly result: DeployResult;
  /** Their values are masked in log lines. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
}

/**
 * Prints what the console's preview shows. Standard output gets only the objects, because scripts read it. Changed
 * lines appear only on a terminal, because they can hold secrets that must stay out of a CI log.
 */
export async function printChanges(cli: Cli, preview: Preview, { showsFields = false } = {}): Promise<void> {
  const { notes, codedNotes, edits = [], services = [], changes } = preview;
  cli.events?.setResult({ outcome: "dry-run" });
  for (const text of notes)
    await showNotices(cli, codedNotes?.find((one) => one.text === text) ?? { type: "note", code: "Note", text });
  const sections = [
    ...(cli.env.terminal.outputIsTerminal ? edits : []).map(({ path = "Settings", action, lines }) => [
      `${path}: ${action}`,
      ...lines.map(({ sign, text }) => `${sign} ${text}`),
    ]),
    services.map(({ name, text }) => `${name}: ${text}`),
  ];
  for (const lines of sections) if (lines.length > 0) await cli.warn(printableLines(`${lines.join("\n")}\n`));
  for (const { object, action, fields } of changes) {
    const paths = showsFields && action === "change" ? fields.map(({ path }) => `\n  ${path}`) : [];
    const { kind, name, namespace } = object;
    await (cli.events?.emit({ type: "change", action, kind, name, namespace, dryRun: true }) ??
      cli.print(printableLines(`${kind} ${name}: ${action}${paths.join("")}`)));
  }
}

/** Prints what a deploy of `bundle` would change. Throws if the deploy would be refused. */
export async function printDryRun(
  cli: Cli,
  context: DeployContext,
  bundle: Bundle,
  options: PreviewOptions,
): Promise<undefined> {
  const preview = await previewWithImages(context, bundle, options);
  checkPreview(preview, options.allow);
  await printChanges(cli, await withEdits(context.api, bundle, preview));
}

function changedObjectsOf({ bundle, preview }: DeployResult) {
  const changed = preview.changes.flatMap(({ object, action }) => (action === "unchanged" ? [] : keyOf(object)));
  return bundle.manifests.filter((one) => changed.includes(keyOf(refOf(one)))).map(({ object }) => object);
}

/** Throws if the release has failed, whether or not it was rolled back, or if a conversion for failover has. */
export async function reportDeploy(cli: Cli, { name, result, variables }: DeployedApp): Promise<void> {
  const { bundle, preview, release, conclusion } = result;
  cli.events?.setResult({ release });
  for (const { object, reason, isPrunable } of preview.kept) {
    if (bundle.project !== undefined && !isComposeWorkloadKind(object)) continue;
    const noun = bundle.project === undefined ? object.kind : "the service";
    const state = isPrunable
      ? "It is kept as it was. To remove it, add --remove-orphans, which deletes no volume"
      : `It is kept, because ${reason}`;
    await showNotices(cli, warningOf`ObjectKept: ${noun} ${object.name} is no longer in the files. ${state}`);
  }
  const releaseLabel = release === undefined ? name : `release ${release} of ${name}`;
  if (conclusion?.outcome !== "failed") {
    for (const warning of conclusion?.warnings ?? []) await showNotices(cli, warningOf`TrialWarning: ${warning}`);
    if (result.hasConversionFailed) throw withFailure(new ExitError(1), { code: "ConversionFailed" });
    await cli.warn(release === undefined ? `${name} is up to date` : `Deployed ${releaseLabel}`);
    if (release === undefined) cli.events?.setResult(await resultWithoutRelease(cli, result));
    else cli.events?.setResult({ trialContinues: conclusion?.continues !== undefined });
    const continuation = continuationText(conclusion?.continues);
    if (continuation !== undefined && release !== undefined) await cli.warn(continuation);
    const changed = changedObjectsOf(result);
    const internalDomains = changed
      .filter((one) => one.metadata?.annotations?.[tlsAnnotation] === "internal")
      .flatMap(domainsOf);
    if (internalDomains.length > 0) await adviseTrustingCa(cli, internalDomains);
    const changedDomains = changed.flatMap(domainsOf);
    await reportRelayStanding(cli, result, changedDomains);
    return printAddresses(cli, bundle, preview.kept, changedDomains);
  }
  if (conclusion.isReplaced) throw withFailure(new Error(printableLines(conclusion.message)), { code: "Replaced" });
  const masker = SecretMasker.forLogs(Object.values({ ...bundle.generated, ...variables }));
  const logLines = conclusion.logLines.map((line) => masker.mask(line));
  const isLogAbove = conclusion.isLogShown && cli.events === undefined;
  const details = failureDetails({ ...conclusion, logLines: isLogAbove ? [] : logLines });
  const lines = [`${releaseLabel} has failed: ${conclusion.message}`, ...details];
  if (isLogAbove) lines.splice(1, 0, "Its last log lines are above.");
  if (release !== undefined) lines.push(savedLogsHint({ name, namespace: bundle.namespace }, release));
  if (conclusion.rolledBackTo === undefined && release !== 1)
    lines.push(`To list the releases, run: ${appCommand("releases", { name, namespace: bundle.namespace })}`);
  cli.events?.setResult({ rolledBackTo: conclusion.rolledBackTo });
  const cause = [masker.mask(conclusion.message), ...failureDetails({ ...conclusion, logLines: [] })].join("\n");
  throw withFailure(new Error(printableLines(lines.join("\n"))), { code: conclusion.code, cause, logs: logLines });
}

/** A deploy may change something without a release, for example if the user may not store one. */
async function resultWithoutRelease(cli: Cli, { bundle, preview }: DeployResult) {
  if (preview.changes.some(({ action }) => action !== "unchanged" && action !== "orphan")) return {};
  const id = deploymentIdOf(bundle);
  const releases = id && (await readReleases((await cli.session()).api, id).catch(() => []));
  return { outcome: "unchanged", release: appliedReleases(releases ?? [])[0]?.number } as const;
}

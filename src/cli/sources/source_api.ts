/**
 * Sends API requests for Git sources (repositories that the cluster deploys from), and waits for the leader to apply
 * their commits.
 */

import { Option } from "@commander-js/extra-typings";
import { hostsOf } from "../../apps/model/settings/domains.ts";
import { withoutBuild } from "../../apps/sources/definition/build_log.ts";
import type { PreviewChange } from "../../apps/sources/definition/previews.ts";
import { Source, SourceList, sourcesPath } from "../../apps/sources/definition/source.ts";
import { shortCommit } from "../../apps/sources/definition/source_text.ts";
import type { FailureReason } from "../../apps/sources/git/source_error.ts";
import { sleep } from "../../env/clock.ts";
import { isForbidden, isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli, ClusterReader } from "../cli.ts";
import { allowFlags } from "../compose/hazards.ts";
import { ExitError, withFailure } from "../errors.ts";
import type { ErrorCode } from "../event_schema.ts";
import { parseDurationMs } from "../flags.ts";
import { showNotices, showOutput, warningOf } from "../output/events.ts";
import { reportPendingCertificates } from "../output/pending_certificates.ts";
import { printableLines } from "../output/printable_lines.ts";
import { acceptsHazards } from "../settings/hazard_prompt.ts";
import { BuildLogReader, mayBeCausedByFailover } from "./build_log_reader.ts";
import { previewLines, previewLoginLines } from "./preview_flags.ts";
import { formatRemovedObjects, overrideLines, rolloutLines } from "./source_details.ts";

export const jsonOption = new Option("-o, --output <format>", "Output format").choices(["json"] as const);

export const timeoutOption = new Option(
  "--timeout <duration>",
  "How long to wait for the build and the apply; 0 does not wait",
)
  .argParser(parseDurationMs)
  // The server gives a commit ten minutes after its build, and the command should report that verdict.
  .default(900_000, "15m");

export async function listSources(cli: ClusterReader): Promise<Source[]> {
  const { api } = await cli.session();
  const response = await api.json({ method: "GET", path: sourcesPath });
  return SourceList.parse(response).items;
}

/** Lists the sources for diagnostics. Empty if the server does not support sources, or the request fails. */
export const listSourcesOrEmpty = (cli: ClusterReader): Promise<Source[]> => listSources(cli).catch(() => []);

export async function callSourceApi(
  cli: Cli,
  method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE",
  path: readonly string[],
  body?: unknown,
): Promise<Source> {
  const { api } = await cli.session();
  return Source.parse(await api.json({ method, path: [sourcesPath, ...path.map(encodeURIComponent)].join("/"), body }));
}

/** Adds or changes a source. If the server rejects that because of hazards, a user on a terminal can accept them. */
export function callSourceApiAndConfirm(
  cli: Cli,
  method: "POST" | "PATCH",
  path: readonly string[],
  body: object,
): Promise<Source> {
  return callSourceApi(cli, method, path, body).catch(async (error: unknown) => {
    const causes = error instanceof StatusError && error.reason === "NeedsApproval" ? error.details?.causes : undefined;
    const hazards = causes?.map(({ field = "", message = "" }) => ({ id: field, text: message }));
    if (hazards === undefined) throw error;
    if (!(await acceptsHazards(cli, hazards))) throw withFailure(error, { code: "Hazard", flags: allowFlags(hazards) });
    return callSourceApi(cli, method, path, { ...body, allow: hazards.map(({ id }) => id) });
  });
}

export const printJson = (cli: Cli, value: unknown) => cli.print(JSON.stringify(value, undefined, 2));

/** Changes a source's previews, or turns them off if `change` is null. Waits until the leader has read the branches. */
export async function setPreviews(
  cli: Cli,
  name: string,
  change: PreviewChange | null,
  { timeout, output }: SyncOptions,
): Promise<Source> {
  const { clock } = cli.env;
  let source = await callSourceApi(cli, change ? "PATCH" : "DELETE", [name, "previews"], change ?? undefined);
  for (const deadlineMs = clock.monotonicMs() + timeout; timeout > 0 && source.previews?.isCurrent === false;) {
    if (clock.monotonicMs() > deadlineMs)
      throw new Error(`timed out, but the settings are saved. To check them, run: wherry source show ${name}`);
    await sleep(clock, 250);
    source = await callSourceApi(cli, "GET", [name]);
  }
  const { previews } = source;
  if (previews?.isCurrent && previews.error)
    throw new Error(printableLines(`the settings are saved, but ${previews.error}`));
  if (output !== undefined) return source;
  await cli.print(`source/${name} previews ${previews ? "configured" : "turned off"}`);
  if (previews?.isCurrent) await cli.print(printableLines(previewLines(previews).join("\n")));
  if (previews?.login) {
    await cli.print(previewLoginLines(previews).join("\n"));
    await cli.warn(`To make the previews public, run: wherry source set ${name} --no-preview-password`);
  }
  return source;
}

interface SyncOptions {
  /** If true, the wait lasts until the commit has passed its trial. */
  readonly waitsForVerdict?: boolean | undefined;
  readonly timeout: number;
  readonly output?: "json";
  /** If true, the command succeeds even if the commit is waiting for approval. */
  readonly allowsPendingApproval?: boolean;
}

/** Whether the build has failed, but the leader will retry it within seconds, for example after a failover. */
const willRetryBuildSoon = ({ state, status: { build, error } }: Source) =>
  state === "Failed" && error?.reason === "BuildFailed" && build?.retryAt !== undefined && build.attempt < 3;

/** Returns a function that prints the new lines of the source's log. Its first call skips a finished build. */
function buildLogPrinter(cli: Cli, { name, status }: Source): (source: Source) => Promise<void> {
  const reader = new BuildLogReader(cli, name);
  let skipped = status.build?.state === "running" ? undefined : (status.build?.id ?? withoutBuild);
  let isDenied = false;
  let announced = skipped;
  return async ({ status: { build } }) => {
    try {
      const page = isDenied ? undefined : await reader.next();
      if (page?.text && page.build !== skipped) await showOutput(cli, "build", page.text);
      skipped = undefined;
    } catch (error) {
      isDenied = isForbidden(error);
      // A server without builds has no such route.
      if (!isDenied && !mayBeCausedByFailover(error) && !isNotFound(error)) throw error;
    }
    if (!isDenied || build === undefined || build.id === announced) return;
    announced = build.id;
    await cli.warn(`building ${shortCommit(build.commit)}; you may not read the build log`);
  };
}

/**
 * Waits until the leader has applied the source's current revision and the pods are running. Prints the result, and
 * exits with 1 if the apply failed.
 */
export async function waitAndReportSync(
  cli: Cli,
  initialSource: Source,
  { timeout, output, allowsPendingApproval, waitsForVerdict }: SyncOptions,
): Promise<void> {
  const { clock } = cli.env;
  const { name } = initialSource;
  const deadlineMs = clock.monotonicMs() + timeout;
  let source = initialSource;
  let lastPrintedStep: string | undefined;
  const printBuildLog = buildLogPrinter(cli, initialSource);
  if (source.state === "Syncing" && timeout > 0) await printBuildLog(source);
  const isPending = ({ state, status }: Source) =>
    state === "Syncing" || (waitsForVerdict && state !== "Paused" && status.trial && !status.error);
  while ((isPending(source) || willRetryBuildSoon(source)) && clock.monotonicMs() < deadlineMs) {
    const { applying, revision } = source.status;
    const [rollout] = revision === source.revision ? rolloutLines(source) : [];
    const isBuilding = source.status.build?.state === "running";
    const step = applying
      ? `applying ${shortCommit(applying)} ${applying.subject}`
      : isBuilding
        ? undefined
        : rollout && `waiting for ${rollout}`;
    if (step !== undefined && step !== lastPrintedStep) await cli.warn(printableLines(step));
    lastPrintedStep = step;
    await sleep(clock, 250);
    source = await callSourceApi(cli, "GET", [name]).catch((error: unknown) => {
      // Keep polling during a failover, because the next leader continues the apply.
      if (mayBeCausedByFailover(error)) return source;
      throw error;
    });
    await printBuildLog(source);
  }
  if (output === "json") await printJson(cli, source);
  if (source.state === "Paused") {
    cli.events?.setResult({ outcome: "configured" });
    return cli.warn(`source/${name} is paused. To apply it, run: wherry source resume ${name}`);
  }
  if (isPending(source)) {
    if (timeout === 0) return;
    const message = `timed out, but the server continues the deploy. To check it, run: wherry source show ${name}`;
    throw withFailure(new Error(message), { code: "TimedOut" });
  }
  const { applied, error, notes, removed } = source.status;
  // Print the notes only if the source's current revision was applied. Otherwise the notes are left over from an
  // earlier revision.
  for (const note of applied?.revision === source.revision ? notes : []) await showNotices(cli, noteOf`Note: ${note}`);
  if (removed.length > 0)
    await showNotices(cli, noteOf`ObjectKept: no longer in Git, but kept: ${formatRemovedObjects(source)}`);
  for (const line of overrideLines(source)) await showNotices(cli, warningOf`SourceOverridden: ${line}`);
  if (allowsPendingApproval && error?.reason === "NeedsApproval" && error.commit !== undefined)
    return cli.warn(
      `note: commit ${shortCommit(error.commit)} is waiting for approval. For its hazards, run: wherry source show ${name}`,
    );
  if (cli.events) setSyncResult(cli, initialSource, source);
  if (error !== undefined) {
    const commit = error.commit === undefined ? "" : `commit ${shortCommit(error.commit)}: `;
    await cli.warn(printableLines(`error: ${commit}${error.message}`));
    // `notRolledBack` is the reason why there was no automatic rollback.
    if (error.notRolledBack) await cli.warn(printableLines(`It was not rolled back, because ${error.notRolledBack}`));
    if (error.logLines?.length) await cli.warn(printableLines(["Last log lines:", ...error.logLines].join("\n  ")));
    throw new ExitError(1);
  }
  if (output !== undefined || applied === undefined) return;
  await cli.print(printableLines(`source/${name} is at ${shortCommit(applied.commit)} ${applied.commit.subject}`));
  // The status has no URL for a wildcard, because it cannot be opened.
  const wildcardUrls = hostsOf(source.spec).flatMap((host) => (host.startsWith("*.") ? `https://${host}` : []));
  await reportPendingCertificates(cli, source.namespace, [...(source.status.urls ?? []), ...wildcardUrls]);
  for (const url of source.status.urls ?? []) await cli.print(printableLines(url));
}

/** A source has its own names for some failures. */
const syncFailureCodes: Readonly<Record<FailureReason, ErrorCode>> = {
  GitMissing: "SourceFails",
  Unreachable: "SourceFails",
  AuthenticationFailed: "SourceFails",
  NotFound: "SourceFails",
  TooLarge: "SourceFails",
  RolledBack: "SourceRolledBack",
  Degraded: "NotReady",
  NeedsApproval: "SourceWaits",
  Invalid: "Invalid",
  Forbidden: "Forbidden",
  ApplyFailed: "ApplyFailed",
  BuildFailed: "BuildFailed",
  RehearsalFailed: "RehearsalFailed",
};

/** Throws if the sync has failed. */
function setSyncResult({ events }: Cli, before: Source, { status }: Source): void {
  const { error, urls = [], trial } = status;
  const [release, earlier] = [status, before.status].map(({ history }) => history?.[0]?.release);
  const isNew = release !== earlier;
  if (error === undefined)
    return void events?.setResult({
      outcome: isNew || release === undefined ? "deployed" : "unchanged",
      release,
      urls,
      trialContinues: trial !== undefined,
    });
  if (isNew) events?.setResult({ release });
  const cause = error.message + (error.notRolledBack ? `\nIt was not rolled back, because ${error.notRolledBack}` : "");
  throw withFailure(new ExitError(1), { code: syncFailureCodes[error.reason], cause, logs: error.logLines });
}

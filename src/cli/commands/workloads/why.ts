import { Command, Option } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import { readReleases } from "../../../apps/model/releases/ledger.ts";
import { recentFailure, savedLogsHint } from "../../../apps/model/releases/release.ts";
import { readRefusedConnections } from "../../../client/rest/checks.ts";
import { readList } from "../../../client/rest/object.ts";
import { diagnoseDeleted } from "../../../health/diagnosis/causes/deleted_object.ts";
import { diagnose } from "../../../health/diagnosis/causes/diagnose.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import type { Cause, Diagnosis } from "../../../health/diagnosis/diagnosis.ts";
import { limitsFindings } from "../../../health/diagnosis/findings/limits_findings.ts";
import type { Observation, WorkloadView } from "../../../health/diagnosis/observation.ts";
import { diagnosePodDeletedByHold } from "../../../health/diagnosis/storage/held_volumes.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { inNamespace } from "../../apps/find_app.ts";
import { lookUpSelection, selectInstead, UnknownServiceError } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { withLastKnownState } from "../../client/last_known_state.ts";
import { UsageError } from "../../errors.ts";
import { parsePeriodFlags } from "../../flags.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { printable } from "../../output/table.ts";
import { textWidth } from "../../output/word_wrap.ts";
import { readDiagnosisInput, readPastEvents } from "../../why/diagnosis_input.ts";
import { tellWorkloadPast } from "../../why/past/tell_past.ts";
import { explainApp, type WhyOptions } from "../../why/past/why.ts";
import { findTarget } from "../../why/target.ts";
import { whyText } from "../../why/why_text.ts";

export function define(baseCli: Cli) {
  return new Command()
    .description("Explain why an app, pod or node is failing, and why an app failed earlier")
    .argument(
      "[target...]",
      "Name of the app or APP/SERVICE, another name, or TYPE/NAME such as deployment/web or node/n1",
    )
    .option(
      "--since <time>",
      'Tell what happened since then, such as 7d or "yesterday 23:00" (default: 24h for an app)',
    )
    .option("--until <time>", "Tell only what happened before then (default: now)")
    .addOption(new Option("-o, --output <format>", "Output format; json includes the full timeline").choices(["json"]))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry why shop\n  wherry why shop --since 7d\n  wherry why shop/worker\n  wherry why pod/web-0 -n shop\n  wherry why node/n1",
    )
    .action(async (args, flags) => {
      const { output, since, until } = flags;
      if (args.length === 0) throw new UsageError("specify what to diagnose: wherry why APP, POD or NODE");
      const cli = withLastKnownState(baseCli);
      const nowMs = cli.env.clock.now();
      const { sinceMs, untilMs } = await parsePeriodFlags(flags, nowMs, cli.warn);
      if (sinceMs !== undefined && sinceMs >= Math.min(untilMs ?? nowMs, nowMs))
        throw new UsageError(`--since ${since} is not before ${until === undefined ? "now" : `--until ${until}`}`);
      await explain(cli, args, { isJson: output === "json", sinceMs, untilMs });
      if (cli.isStale())
        throw new Error(
          "the cluster has no quorum, so this is only the last known state. To see why, run: wherry status",
        );
    });
}

async function explain(cli: Cli, args: readonly string[], options: WhyOptions): Promise<void> {
  const { isJson, sinceMs, untilMs } = options;
  const isAsked = (sinceMs ?? untilMs) !== undefined;
  const subject = await findSubject(cli, args, isJson && !isAsked);
  if ("services" in subject) return explainApp(cli, subject, options);
  const input = "object" in subject ? await readDiagnosisInput(cli, subject) : subject;
  const [whole, workload] =
    "causes" in input ? [input, undefined] : [await diagnoseWithLimits(cli, input), input.workload];
  const timeline = whole.timeline.filter(({ atMs }) => atMs >= (sinceMs ?? atMs) && atMs <= (untilMs ?? atMs));
  const diagnosis = { ...whole, timeline };
  const { past, story = [] } = (isAsked && workload && (await tellWorkloadPast(cli, workload, options))) || {};
  // Also emit `timeline` and `lastLogLines` under their deprecated names, which existing scripts still read.
  const deprecatedFields = { story: diagnosis.timeline, lastWords: diagnosis.lastLogLines };
  if (isJson) return cli.print(JSON.stringify({ ...diagnosis, ...deprecatedFields, past }, null, 4));
  const present = whyText(diagnosis, cli.env.clock.now(), textWidth(cli.env.terminal));
  await cli.print([present, ...story.map(printableLines)].join("\n\n"));
  if (workload !== undefined) await pointToSavedLogs(cli, workload);
}

/** Adds the refused connections of the subject's pods, which `explainApp` has among its findings. */
async function diagnoseWithLimits(cli: Cli, input: Observation): Promise<Diagnosis> {
  const diagnosis = diagnose(input);
  const { namespace } = input.subject;
  if (namespace === undefined) return diagnosis;
  const report = await readRefusedConnections((await cli.session()).api, namespace);
  const isOwn = (pod: string | undefined) => !pod || input.pods.some(({ metadata }) => metadata.name === pod);
  const items = report.items.filter(({ pod }) => isOwn(pod));
  const causes = limitsFindings({ ...report, items, unasked: [] }, []).map(
    ({ finding, command }): Cause => ({ id: "ConnectionRefused", summary: finding, remedy: { text: "Run", command } }),
  );
  return { ...diagnosis, healthy: diagnosis.healthy && causes.length === 0, causes: [...diagnosis.causes, ...causes] };
}

/** Tries an object in the current namespace, then an app, and then an object that was deleted. */
async function findSubject(cli: Cli, args: readonly string[], prefersObject: boolean) {
  const [argument = ""] = args;
  const target = await findTarget(cli, args).then(
    (found) => ({ found }),
    (error: unknown) => ({ error }),
  );
  if ("error" in target)
    return (args.length > 1 ? Promise.reject(target.error) : selectInstead(cli, argument, target.error)).catch(
      async (error: unknown) => {
        // A rollback removes the service that its release had added.
        const scope =
          error instanceof UnknownServiceError ? inNamespace(cli, error.namespace) : error === target.error && cli;
        return (scope && (await diagnoseMissing(scope, args, error))) || Promise.reject(error);
      },
    );
  const { metadata } = target.found.object;
  const isBareName = args.length === 1 && !argument.includes("/") && !prefersObject;
  const app = isBareName ? await lookUpSelection(cli, argument).catch(() => undefined) : undefined;
  if (app === undefined) return target.found;
  // A service is often named after its app, and the app's diagnosis includes it.
  const isOwnService =
    app.id.namespace === metadata?.namespace && metadata.labels?.[composeProjectLabel] === objectName(app.id.name);
  if (isOwnService) return app;
  const command = appCommand("why", { ...app.id, name: `${app.id.type}/${app.id.name}` });
  await cli.warn(printable(`note: ${argument} is also an app. For the app, run: ${command}`));
  return target.found;
}

/**
 * A volume operation may have deleted the pod temporarily, in which case its manifest is saved on the PersistentVolume.
 * Otherwise the event history may know the target.
 */
async function diagnoseMissing(cli: Cli, args: readonly string[], error: unknown): Promise<Diagnosis | undefined> {
  if (error instanceof UsageError || error instanceof StatusError) return undefined;
  const { api, namespace } = await cli.session();
  const name = args.at(-1)?.split("/").at(-1) ?? "";
  const nowMs = cli.env.clock.now();
  const volumes = await readList(api, persistentVolumeKind, undefined).catch(() => []);
  return (
    diagnosePodDeletedByHold(name, namespace, volumes) ??
    diagnoseDeleted(name, namespace, await readPastEvents(api, namespace, nowMs), nowMs)
  );
}

/** After a rollback the workload is healthy, and only its release has the error. */
async function pointToSavedLogs(cli: Cli, { labels, namespace }: WorkloadView): Promise<void> {
  const name = labels[composeProjectLabel];
  if (name === undefined || namespace === undefined) return;
  const id = { type: "compose", name, namespace } as const;
  const failed = recentFailure(await readReleases((await cli.session()).api, id).catch(() => []));
  if (failed !== undefined) await cli.print(`\n${savedLogsHint(id, failed.number)}`);
}

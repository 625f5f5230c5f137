import { Command, Option } from "@commander-js/extra-typings";
import { readReleases } from "../../../apps/deploy/releases/ledger.ts";
import { recentFailure, savedLogsHint } from "../../../apps/deploy/releases/release.ts";
import { readList } from "../../../client/rest/object.ts";
import { diagnoseDeleted } from "../../../health/diagnosis/causes/deleted_object.ts";
import { diagnose } from "../../../health/diagnosis/causes/diagnose.ts";
import type { WorkloadView } from "../../../health/diagnosis/observation.ts";
import { diagnosePodDeletedByHold } from "../../../health/diagnosis/storage/held_volumes.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { textWidth } from "../../output/word_wrap.ts";
import { readDiagnosisInput, readPastEvents } from "../../why/diagnosis_input.ts";
import { findTarget } from "../../why/target.ts";
import { whyText } from "../../why/why_text.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Explain why an application, pod or node is failing: the cause, recent events and a fix")
    .argument("[target...]", "A name, or TYPE/NAME such as deployment/web or node/n1")
    .addOption(new Option("-o, --output <format>", "Output format; json includes the full timeline").choices(["json"]))
    .addHelpText("after", "\nExamples:\n  wherry why web\n  wherry why pod/web-0 -n shop\n  wherry why node/n1")
    .action(async (args, { output }) => {
      if (args.length === 0) throw new UsageError("specify what to diagnose: wherry why APP, POD or NODE");
      let workload: WorkloadView | undefined;
      const diagnosis = await findTarget(cli, args).then(
        async (subject) => {
          const observation = await readDiagnosisInput(cli, subject);
          workload = observation.workload;
          return diagnose(observation);
        },
        async (error: unknown) => {
          if (error instanceof UsageError || error instanceof StatusError) throw error;
          const { api, namespace } = await cli.session();
          const name = args.at(-1)?.split("/").at(-1) ?? "";
          const nowMs = cli.env.clock.now();
          const volumes = await readList(api, persistentVolumeKind, undefined).catch(() => []);
          // The target was not found, so it may have been deleted. First check whether a volume operation deleted the
          // pod temporarily, in which case its manifest is saved on the PersistentVolume. Then search the event
          // history.
          const deletedTargetDiagnosis =
            diagnosePodDeletedByHold(name, namespace, volumes) ??
            diagnoseDeleted(name, namespace, await readPastEvents(api, namespace, nowMs), nowMs);
          if (deletedTargetDiagnosis === undefined) throw error;
          return deletedTargetDiagnosis;
        },
      );
      // Also emit `timeline` and `lastLogLines` under their legacy names, which existing scripts still read.
      const legacyFields = { story: diagnosis.timeline, lastWords: diagnosis.lastLogLines };
      if (output === "json") return cli.print(JSON.stringify({ ...diagnosis, ...legacyFields }, null, 4));
      await cli.print(whyText(diagnosis, cli.env.clock.now(), textWidth(cli.env.terminal)));
      if (workload !== undefined) await pointToSavedLogs(cli, workload);
    });
}

/** After a rollback the workload is healthy, and only its release has the error. */
async function pointToSavedLogs(cli: Cli, { labels, namespace }: WorkloadView): Promise<void> {
  const name = labels[composeProjectLabel];
  if (name === undefined || namespace === undefined) return;
  const id = { type: "compose", name, namespace } as const;
  const failed = recentFailure(await readReleases((await cli.session()).api, id).catch(() => []));
  if (failed !== undefined) await cli.print(`\n${savedLogsHint(id, failed.number)}`);
}

import { Command, Option } from "@commander-js/extra-typings";
import { filesAnnotation } from "../../../apps/compose/service/context.ts";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { anyObject } from "../../../client/rest/object.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import type { Cli } from "../../cli.ts";
import { podTemplateLines } from "../../describe/pod_template.ts";
import { dryRunOption, outputOption, parseInteger } from "../../flags.ts";
import { printChange } from "../../output/formats.ts";
import { type RolloutRevision, rolloutHistory } from "../../rollout/history.ts";
import { kindOf, readWorkloadFromArgs, type Workload } from "../../rollout/workload.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Roll back to the previous revision, or to a given revision")
    .argument("<target...>", "TYPE NAME or TYPE/NAME")
    .addOption(
      new Option("--to-revision <number>", "Revision to roll back to")
        .argParser(parseInteger)
        .default(0, "the previous revision"),
    )
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry rollout undo deployment/web --to-revision=1")
    .action(async (args, { toRevision, output, dryRun = "none" }) => {
      const workload = await readWorkloadFromArgs(cli, args, "undo");
      const { type, object } = workload;
      if (type === "Deployment" && object.spec.paused === true)
        throw new Error(
          "cannot rollback a paused deployment; resume it first with 'wherry rollout resume' and try again",
        );
      const session = await cli.session();
      const target = selectRevision(workload, await rolloutHistory(session, workload), toRevision);
      if (goJson(target.workloadTemplate) === goJson(object.spec.template)) {
        const operation = `skipped rollback (current template already matches revision ${target.number})`;
        return printChange(cli, anyObject(object), operation, { output, dryRun });
      }
      // Warn if a Compose service's secrets, configs or copied files have changed since the target revision. They are
      // updated in place, so rolling back the pod template does not restore their old contents.
      const filesFingerprintOf = ({ metadata }: RolloutRevision["template"]) =>
        metadata?.annotations?.[filesAnnotation];
      if (
        filesFingerprintOf(target.template) !== undefined &&
        filesFingerprintOf(target.template) !== filesFingerprintOf(object.spec.template)
      )
        await cli.warn(
          `warning: the secrets, configs or mounted files of ${object.metadata.name} have changed since revision ${target.number}, and are not rolled back. To get the earlier contents, restore those files and deploy the project again`,
        );
      if (dryRun === "client") {
        const templateText = ["Pod Template:", ...podTemplateLines(target.template, "  "), ""].join("\n");
        const operation = type === "Deployment" ? templateText : `will roll back to ${templateText}`;
        return printChange(cli, anyObject(object), operation, { output, dryRun });
      }
      const { contentType, body } = target.rollbackPatch;
      const changed = await session.api.json({
        method: "PATCH",
        path: resourcePath(kindOf(workload), object.metadata.namespace, object.metadata.name),
        query: query({ fieldManager: "kubectl-rollout", dryRun: dryRun === "server" ? "All" : undefined }),
        contentType,
        body,
      });
      await printChange(cli, anyObject(changed), "rolled back", { output, dryRun });
    });
}

function selectRevision(
  { type, object }: Workload,
  revisions: readonly RolloutRevision[],
  toRevision: number,
): RolloutRevision {
  const target = toRevision === 0 ? revisions.at(-2) : revisions.find(({ number }) => number === toRevision);
  if (target !== undefined) return target;
  if (toRevision !== 0 && revisions.length > 0)
    throw new Error(`unable to find specified revision ${toRevision} in history`);
  if (type === "Deployment") throw new Error(`no rollout history found for deployment "${object.metadata.name}"`);
  throw new Error("no last revision to roll back to");
}

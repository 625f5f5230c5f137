import { Command } from "@commander-js/extra-typings";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, readList } from "../../../client/rest/object.ts";
import { type Scalable, scaleWarning } from "../../../health/diagnosis/app_settings/scale_warning.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { composeProjectLabel, imageVolumeKey } from "../../../wherry_api/deploy/compose_label.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, parseInteger, selectorOption } from "../../flags.ts";
import { selectObjects } from "../../objects/selection.ts";
import { printChange } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Set the number of replicas of a Deployment, StatefulSet or other scalable object")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .requiredOption("--replicas <number>", "Number of pods", parseInteger)
    .option("--current-replicas <number>", "Scale only if the current number of replicas is this value", parseInteger)
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry scale deployment/web --replicas=3")
    .action(async (args, flags) => {
      const { replicas, currentReplicas, dryRun = "none", output } = flags;
      if (replicas < 0)
        throw new UsageError("the --replicas=COUNT flag is required, and COUNT must be greater than or equal to 0");
      const { api } = await cli.session();
      let failed = false;
      for (const { kind, namespace, name } of await selectObjects(cli, args, "scale", flags)) {
        const scalable = kind.scale !== undefined || kind.subresources?.some((part) => part.name === "scale") === true;
        if (!scalable) throw new UsageError(`a ${kind.kind} cannot be scaled: it has no replicas`);
        const path = resourcePath(kind, namespace, name);
        try {
          const object = anyObject(await api.json({ method: "GET", path }));
          // With --current-replicas, the patch includes the resourceVersion, so that it fails if another client has
          // scaled the object in the meantime.
          let precondition = {};
          // As in kubectl, --current-replicas=-1 disables the check.
          if (currentReplicas !== undefined && currentReplicas !== -1) {
            const scale = anyObject(await api.json({ method: "GET", path: `${path}/scale` }));
            // Safe cast: the subresource returns a Scale.
            const current = (scale.spec as { replicas?: number } | undefined)?.replicas ?? 0;
            if (current !== currentReplicas)
              throw new Error(`Expected replicas to be ${currentReplicas}, was ${current}: "${name}" is not scaled`);
            precondition = { metadata: { resourceVersion: scale.metadata?.resourceVersion } };
          }
          await warnAboutDataLoss(cli, object, replicas);
          if (dryRun !== "client")
            await api.json({
              method: "PATCH",
              path: `${path}/scale`,
              query: query({ fieldManager: "kubectl-scale", dryRun: dryRun === "server" ? "All" : undefined }),
              contentType: "application/merge-patch+json",
              body: { ...precondition, spec: { replicas } },
            });
          await printChange(cli, object, "scaled", { output, dryRun });
        } catch (error) {
          failed = true;
          await cli.warn(formatError(error));
        }
      }
      if (failed) throw new ExitError(1);
    });
}

async function warnAboutDataLoss(cli: Cli, object: AnyObject, replicas: number): Promise<void> {
  const { api } = await cli.session();
  const { namespace, labels } = object.metadata ?? {};
  // Permission to scale does not imply permission to list claims. If listing fails, continue as if there were no
  // claims.
  const claims =
    replicas > 1 && labels?.[composeProjectLabel] !== undefined
      ? await readList(api, persistentVolumeClaimKind, namespace, { labelSelector: imageVolumeKey }).catch(() => [])
      : [];
  // Warn only for built-in kinds, because a custom resource may lack the fields that `scaleWarning` reads.
  const isBuiltIn = object.apiVersion === "apps/v1" || object.apiVersion === "v1";
  // Safe cast: every built-in kind with a scale subresource has the fields of `Scalable`.
  const warning = isBuiltIn ? scaleWarning(object as Scalable, replicas, claims) : undefined;
  if (warning !== undefined) await cli.warn(`Warning: ${warning}`);
}

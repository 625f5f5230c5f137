import { readAnyList } from "../../../client/rest/object.ts";
import { projectLabel } from "../../../compose/context.ts";
import { objectName } from "../../../compose/names.ts";
import { composedObjects } from "../../../compose/objects.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { imageVolumeOf } from "../../../kinds/storage/image_volumes.ts";
import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { localDirectories, projectFiles } from "../../compose/files.ts";
import { reportStep } from "../../compose/lifecycle.ts";
import { belongsToAny, isWorkloadObject, serviceNamesIn } from "../../compose/ownership.ts";
import { composeCommand, stopTimeoutOption } from "../../compose/project_flags.ts";
import { removeClaims, removeWorkloads } from "../../compose/removal.ts";
import { findTarget, listObjects, type ProjectObject, type Target, workloadKinds } from "../../compose/target.ts";

const unsupported = {
  "--rmi <type>": "images are shared by the cluster. To remove unused ones, use wherry images prune",
};

export function define(cli: Cli) {
  return composeCommand("Remove a project's services. Its volumes and its namespace stay", unsupported)
    .argument("[service...]", "Services to remove (default: all)")
    .option("-v, --volumes", "Also move the volumes to the trash, except external ones")
    .option("--remove-orphans", "Also remove services that are no longer in the Compose file")
    .addOption(stopTimeoutOption)
    .option("--dry-run", "Print what would be removed, and change nothing")
    .addHelpText("after", "\nExamples:\n  wherry compose down\n  wherry compose -p shop down -v")
    .action(async (wanted, flags) => {
      const target = await findTarget(cli, flags);
      const { workloads, selectedWorkloads, selected } = await findServices(cli, target, wanted, {
        isLimitedToFile: true,
      });
      const declared = Object.keys(target.definition?.whole.services ?? {}).map(objectName);
      const orphans = target.definition ? workloads.filter(({ name }) => !declared.includes(name)) : [];
      const removed = [...new Set([...selectedWorkloads, ...(flags.removeOrphans ? orphans : [])])];
      const remaining = workloads.filter((one) => !removed.includes(one));
      for (const { name, object } of wanted.length > 0 ? selectedWorkloads : []) {
        const others = serviceNamesIn(object).filter((one) => !selected.has(one));
        if (others.length > 0)
          throw new Error(
            `nothing was removed, because ${others.join(", ")} would be removed too, with the pod of ${name}. Name them as well`,
          );
      }
      const claims = flags.volumes ? await claimsToRemove(cli, target, wanted, { removed, remaining }) : [];
      if (removed.length + claims.length === 0)
        await cli.warn(`warning: no resource found to remove for the project "${target.name}"`);
      if (flags.dryRun) {
        for (const { name } of removed) await reportStep(cli, "Service", name, "would be removed");
        for (const { name } of claims) await reportStep(cli, "Volume", name, "would be removed");
        return;
      }
      await removeWorkloads(cli, target, removed, flags.timeout);
      await removeClaims(cli, claims);
      if (claims.length > 0)
        await cli.warn(
          `note: to get a volume back from the trash, run: wherry undelete pvc NAME -n ${target.namespace}`,
        );
      const left = orphans.filter((one) => remaining.includes(one)).map(({ name }) => name);
      if (left.length > 0 && wanted.length === 0)
        await cli.warn(`note: ${left.join(", ")}: not in the Compose file, and not removed without --remove-orphans`);
    });
}

/** As in Compose, a volume stays if the file no longer has it, or if a remaining service or another app uses it. */
async function claimsToRemove(
  cli: Cli,
  target: Target,
  wanted: readonly string[],
  workloads: { readonly removed: readonly ProjectObject[]; readonly remaining: readonly ProjectObject[] },
): Promise<ProjectObject[]> {
  const remaining = workloads.remaining.map(({ object }) => object);
  const all = await listObjects(cli, target, [persistentVolumeClaimKind]);
  const { api } = await cli.session();
  const labelSelector = `${projectLabel}!=${objectName(target.name)}`;
  const lists = [...workloadKinds, podKind].map((kind) => readAnyList(api, kind, target.namespace, { labelSelector }));
  const foreign = (await Promise.all(lists)).flatMap(({ items }) => items);
  const unused = all.filter(
    ({ object }) => !belongsToAny(object, imageVolumeOf(object) ? remaining : [...remaining, ...foreign]),
  );
  if (target.definition === undefined) {
    const removed = workloads.removed.map(({ object }) => object);
    return wanted.length === 0 ? unused : unused.filter(({ object }) => belongsToAny(object, removed));
  }
  const effects = { files: projectFiles(cli), directories: localDirectories(cli) };
  const { objects } = await composedObjects(await target.definition.enabled(wanted), effects, { isLenient: true });
  const names = wanted.map(objectName);
  const users = objects
    .filter(isWorkloadObject)
    .filter(({ metadata }) => names.length === 0 || names.includes(metadata.name));
  // An external volume is not among the objects, even if this project once created it.
  const isDeclared = (name: string) =>
    objects.some((one) => one.kind === "PersistentVolumeClaim" && one.metadata.name === name);
  return unused.filter(
    ({ name, object }) => belongsToAny(object, users) && (isDeclared(name) || imageVolumeOf(object) !== undefined),
  );
}

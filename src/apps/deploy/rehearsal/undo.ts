/** Decides whether `wherry rollback --with-data` could undo a rehearsed deploy. */
import type { CreatedFork } from "../../../wherry_api/storage/fork_api.ts";
import { codeMountsOf, hostPathsOf } from "../../judge/rollback/mounted_code.ts";
import { prepareRollback } from "../../judge/rollback/rollback.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { hazardText } from "../../model/objects/hazard.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { Release } from "../../model/releases/release.ts";

export const noUndoHazardId = "data:no-undo";

/** The data that an image from a moved tag would open untried, and without a backup. */
export const untriedVolumes = ({ volumes }: CreatedFork, { withMovedTag = [] }: Bundle): string[] =>
  volumes.flatMap(({ name, problem, writers }) =>
    problem && writers?.some((one) => withMovedTag.includes(one)) ? name : [],
  );

/** Throws HazardError if the fork's backup could not be restored, unless the caller accepts that. */
export async function requireConsistentBackup(
  { confirm }: Pick<DeployContext, "confirm">,
  fork: CreatedFork,
  bundle: Bundle,
  allow: readonly string[] = [],
  isUpgrade = false,
): Promise<void> {
  const untried = untriedVolumes(fork, bundle);
  // An upgrade of PostgreSQL is undone with its old volume, and not with this backup.
  const names = fork.volumes.flatMap(({ name, isConsistent }) => (isConsistent === false && !isUpgrade ? name : []));
  const hazard = {
    id: noUndoHazardId,
    kind: "data",
    ...(untried.length > 0
      ? {
          message: `the backup lacks the ${untried.join(" and the ")}, so the newer image cannot be tried on that data, or be undone with it`,
          remedy: `Include it in backups, or accept that for every update with --auto-update SCHEDULE --allow ${noUndoHazardId}`,
        }
      : {
          message: `the ${names.join(" and the ")} changed while it was backed up, so this deploy could not be undone with its data`,
          remedy: "Deploy at a quieter time, or raise the label wherry.io/backup-freeze-limit",
        }),
  } as const;
  if (names.length + untried.length > 0 && !allow.includes(hazard.id) && !(await confirm?.([hazard])))
    throw new HazardError({ because: hazardText(hazard) }, [hazard]);
}

/** Whether `release` can be restored, and the fork's backup has good data for it other than mounted code. */
export async function isRestorable(
  context: DeployContext,
  id: DeploymentId,
  release: Release | undefined,
  { volumes }: CreatedFork,
): Promise<boolean> {
  if (release?.outcome !== "deployed" || volumes.some(({ isConsistent }) => isConsistent === false)) return false;
  const request = { id, owner: { type: "user" }, number: release.number, runsJobs: true } as const;
  try {
    const codePaths = hostPathsOf(codeMountsOf(await prepareRollback(context, request)));
    return volumes.some(({ isConsistent, path = "" }) => isConsistent && !codePaths.includes(path));
  } catch (error) {
    if (error instanceof DeployError) return false;
    throw error;
  }
}

/** Deletes the failed release command that a rollback leaves behind, which would keep the app degraded. */

import { isConflict, isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";

/** The failed release keeps the command's log. `jobs` are matched by UID, so a newer deploy's Job stays. */
export async function deleteFailedCommands({ api }: DeployContext, jobs: readonly LiveObject[]): Promise<void> {
  for (const job of jobs)
    await deleteObject(api, job, { uid: job.object.metadata?.uid }).catch((error: unknown) => {
      if (!isNotFound(error) && !isConflict(error) && !isForbidden(error)) throw error;
    });
}

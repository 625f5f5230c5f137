/** Asks the server which workloads it refuses because the caller may not change what is backed up. */
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Bundle } from "./bundle.ts";
import type { DeployContext } from "./context.ts";
import { withContinuousBackup } from "./databases/continuous_backup.ts";
import { describeBackupLimit, unwrapApplyFailure } from "./failure_text.ts";
import type { Manifest } from "./manifest.ts";
import { applyObject, createObject } from "./objects.ts";
import { observe } from "./record/observe.ts";
import { isKind, isTopLevelWorkload } from "./record/workloads.ts";

/** Changes nothing. Other rejections are left to the plan. */
export async function backupRefusals(context: DeployContext, bundle: Bundle) {
  const { manifests } = withContinuousBackup(await observe(context.api, bundle), bundle, {});
  const options = { dryRun: "server", resetsEnvSources: true, warn: () => undefined } as const;
  const refusals: { manifest: Manifest; message: string }[] = [];
  for (const manifest of manifests.filter(isTopLevelWorkload))
    try {
      // A changed Job is created again.
      if (isKind(manifest, "Job")) await createObject(context.api, manifest, options);
      else await applyObject(context, manifest, options);
    } catch (failure) {
      const error = unwrapApplyFailure(failure);
      if (!(error instanceof StatusError) || error.code >= 500 || error.code === 429) throw error;
      const message = describeBackupLimit(error);
      if (message !== undefined) refusals.push({ manifest, message });
    }
  return refusals;
}

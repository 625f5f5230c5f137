/** Asks the server which workloads it refuses because the caller may not change what is backed up. */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { observe } from "../../check/observe/observe.ts";
import { keeping, presentIn, readNewest } from "../../load/kept_backups.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { DeployError } from "../../model/api/context.ts";
import { describeBackupLimit, unwrapApplyFailure } from "../../model/api/failure_text.ts";
import { applyObject, createObject } from "../../model/api/objects.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { isKind, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { withContinuousBackup } from "../../plan/databases/continuous_backup.ts";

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

/** `unrestored` are the workloads whose previous version cannot have those settings. They must stay as they are. */
export async function withKeptBackups(
  context: DeployContext,
  release: Bundle,
  live: readonly LiveObject[],
  isRestored: (manifest: Manifest) => boolean,
) {
  const liveOf = (manifest: Manifest) => live.find((one) => targetKey(one) === targetKey(manifest))?.object;
  const newest = await readNewest(context.api, release);
  const bundle = keeping(release, (manifest) => {
    if (!isRestored(manifest)) return undefined;
    const current = liveOf(manifest);
    return current ? { current, applied: lastApplied(current) } : presentIn(newest, manifest);
  });
  const refusals = (await backupRefusals(context, bundle)).filter(({ manifest }) => isRestored(manifest));
  const missing = refusals.find(({ manifest }) => liveOf(manifest) === undefined);
  if (missing !== undefined)
    throw new DeployError({ because: `${missing.manifest.name} cannot be restored: ${missing.message}` }, "Forbidden");
  const unrestored = refusals.map(({ manifest }) => manifest);
  const notes = unrestored.map(
    ({ name }) =>
      noteOf`NotRestoredForBackups: ${name} is not rolled back, because its earlier version cannot keep the present backup settings. Ask the app's owner to roll it back`,
  );
  return { bundle: { ...bundle, notes: [...bundle.notes, ...notes] }, unrestored };
}

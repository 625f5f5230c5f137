/** An invited user may not change what is backed up, so their rollback keeps the present settings. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { commandAnnotations, workloadOf } from "../../../cluster/inventory/backup_settings.ts";
import {
  hostPathMounts,
  includeMountsAnnotation,
  isMountNamedIn,
  skipMountsAnnotation,
} from "../../../cluster/inventory/host_path_items.ts";
import { excludeAnnotation } from "../../../cluster/inventory/item.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { podTemplateOf } from "../../../wherry_api/access/reach.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { backupAnnotation } from "../../../wherry_api/storage/volume_backup.ts";
import { backupRefusals } from "../backup_limit.ts";
import type { Bundle } from "../bundle.ts";
import type { DeployContext } from "../context.ts";
import type { Manifest } from "../manifest.ts";
import { lastApplied } from "../patch/last_applied.ts";
import type { LiveObject } from "../plan/plan.ts";
import { targetKey } from "../record/workloads.ts";

const mountLists = [includeMountsAnnotation, skipMountsAnnotation];
const keys = [backupAnnotation, excludeAnnotation, ...mountLists, ...commandAnnotations];

/** `unrestored` are the workloads whose earlier version cannot have those settings. They must stay as they are. */
export async function withKeptBackups(
  context: DeployContext,
  release: Bundle,
  live: readonly LiveObject[],
  isRestored: (manifest: Manifest) => boolean,
) {
  const manifests = release.manifests.map((manifest) => {
    const current = live.find((one) => targetKey(one) === targetKey(manifest))?.object;
    if (current === undefined || !isRestored(manifest)) return manifest;
    const object = withSettingsOf(current, manifest.object);
    if (equalJson(object, manifest.object)) return manifest;
    return { ...manifest, object, originalObject: withSettingsOf(current, manifest.originalObject) };
  });
  const changed = manifests.filter((one) => !release.manifests.includes(one));
  const refusals = await backupRefusals(context, { ...release, manifests });
  const unrestored = refusals.map(({ manifest }) => manifest).filter(isRestored);
  const notes = [
    ...changed.map(
      ({ name }) =>
        noteOf`BackupSettingsKept: ${name} keeps its present backup settings, because the role deploy cannot change them. Ask the app's owner if it needs the earlier ones`,
    ),
    ...unrestored.map(
      ({ name }) =>
        noteOf`NotRestoredForBackups: ${name} is not rolled back, because its earlier version cannot keep the present backup settings. Ask the app's owner to roll it back`,
    ),
  ];
  return { bundle: { ...release, manifests, notes: [...release.notes, ...notes] }, unrestored };
}

const holderOf = (object: unknown) => podTemplateOf(object) ?? object;
const settingOf = (object: unknown, key: string) => fieldOf(holderOf(object), "metadata", "annotations", key);

function withSettingsOf(live: AnyObject, earlier: AnyObject): AnyObject {
  const object = structuredClone(earlier);
  const holder = holderOf(object);
  if (!isRecord(holder) || !isRecord(holder.metadata)) return earlier;
  const annotations = { ...(isRecord(holder.metadata.annotations) && holder.metadata.annotations) };
  // What was set by hand stays out of the applied configuration, because the next deploy would remove it otherwise.
  for (const key of keys.filter(
    (key) => (settingOf(earlier, key) ?? settingOf(lastApplied(live), key)) !== undefined,
  )) {
    const value = mountLists.includes(key) ? mountListFor(key, live, earlier) : settingOf(live, key);
    if (value === undefined) delete annotations[key];
    else annotations[key] = value;
  }
  if (equalJson(annotations, holder.metadata.annotations ?? {})) return earlier;
  holder.metadata.annotations = annotations;
  return object;
}

/** The earlier version may have other mounts, and an entry that names none of them would fail the backup. */
function mountListFor(key: string, live: AnyObject, earlier: AnyObject): unknown {
  const [now = [], then = []] = [live, earlier].map(workloadOf).map((one) => one && hostPathMounts(one));
  const namesOf = (mounts: typeof now) => mounts.map(({ names }) => names);
  if (equalJson(namesOf(now), namesOf(then))) return settingOf(live, key);
  const named = then.filter((mount) => isMountNamedIn(key, now.find(({ path }) => path === mount.path) ?? mount));
  return named.map(({ path }) => path).join(",") || undefined;
}

/** An invited user may not change what is backed up, so their rollback keeps the present settings. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { commandAnnotations, workloadOf } from "../../cluster/inventory/backup_settings.ts";
import {
  hostPathMounts,
  includeMountsAnnotation,
  isMountNamedIn,
  skipMountsAnnotation,
  writableMounts,
} from "../../cluster/inventory/host_path_items.ts";
import { excludeAnnotation } from "../../cluster/inventory/item.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import { podTemplateOf } from "../../wherry_api/access/reach.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { backupAnnotation } from "../../wherry_api/storage/volume_backup.ts";
import type { Bundle } from "../model/bundle.ts";
import { deploymentIdOf } from "../model/bundle.ts";
import type { Manifest } from "../model/objects/manifest.ts";
import type { ReleaseContent } from "../model/releases/content.ts";
import type { AppDefinition } from "../model/settings/definition.ts";
import { withAnnotation } from "../model/settings/failover_mark.ts";
import { definitionIn, readNewestContent } from "../model/settings/stored_definition.ts";

const mountLists = [includeMountsAnnotation, skipMountsAnnotation];
const keys = [backupAnnotation, excludeAnnotation, ...mountLists, ...commandAnnotations];

/** Marks an object whose backup settings are not those of its release's files. A deploy of other files removes it. */
const keptAnnotation = "wherry.io/kept-backup-settings";

/** A rollback restores the saved files too, so any user's deploy of those must keep the same settings. */
export async function withBackupsOfRollback(api: RestClient, saved: Bundle): Promise<Bundle> {
  const newest = await readNewest(api, saved);
  const filesOf = (definition?: AppDefinition) =>
    Object.fromEntries(definition?.files.map((one) => [one.path, one.text]) ?? []);
  // The console can edit them.
  if (!equalJson(filesOf(newest && definitionIn(newest)), filesOf(saved.definition))) return saved;
  return keeping(saved, (manifest) => {
    const present = presentIn(newest, manifest);
    return present?.current.metadata?.annotations?.[keptAnnotation] === undefined ? undefined : present;
  });
}

interface Present {
  readonly current: AnyObject;
  /** The part of `current` that a deploy has set. */
  readonly applied: unknown;
}

export async function readNewest(api: RestClient, bundle: Bundle) {
  const id = deploymentIdOf(bundle);
  return id && readNewestContent(api, id);
}

/** A release still has the objects of an app that was removed. */
export function presentIn(release: ReleaseContent | undefined, { kind, name }: Manifest): Present | undefined {
  const current = release?.objects.find((one) => one.kind === kind.kind && one.metadata.name === name);
  return current && { current, applied: current };
}

export function keeping(bundle: Bundle, presentOf: (manifest: Manifest) => Present | undefined): Bundle {
  const manifests = bundle.manifests.map((manifest) => {
    const present = presentOf(manifest);
    if (present === undefined || withSettingsOf(present, manifest.object) === manifest.object) return manifest;
    const kept = (object: AnyObject) => withAnnotation(withSettingsOf(present, object), keptAnnotation, "true");
    return { ...manifest, object: kept(manifest.object), originalObject: kept(manifest.originalObject) };
  });
  const notes = manifests
    .filter((one) => !bundle.manifests.includes(one))
    .map(
      ({ name }) =>
        noteOf`BackupSettingsKept: ${name} keeps its present backup settings, because a rollback by the role deploy cannot change them. To change them, the app's owner deploys the app's own files`,
    );
  return { ...bundle, manifests, notes: [...bundle.notes, ...notes] };
}

const holderOf = (object: unknown) => podTemplateOf(object) ?? object;
const settingOf = (object: unknown, key: string) => fieldOf(holderOf(object), "metadata", "annotations", key);

function withSettingsOf({ current: live, applied }: Present, earlier: AnyObject): AnyObject {
  const object = structuredClone(earlier);
  const holder = holderOf(object);
  if (!isRecord(holder) || !isRecord(holder.metadata)) return earlier;
  const annotations = { ...(isRecord(holder.metadata.annotations) && holder.metadata.annotations) };
  // What was set by hand stays out of the applied configuration, because the next deploy would remove it otherwise.
  for (const key of keys) {
    const value = mountLists.includes(key) ? mountListFor(key, live, earlier) : settingOf(live, key);
    if ((settingOf(earlier, key) ?? settingOf(applied, key)) === undefined && value === settingOf(live, key)) continue;
    if (value === undefined) delete annotations[key];
    else annotations[key] = value;
  }
  if (equalJson(annotations, holder.metadata.annotations ?? {})) return earlier;
  holder.metadata.annotations = annotations;
  return object;
}

/** The restored version may have other mounts, and an entry that names none of them would fail the backup. */
function mountListFor(key: string, live: AnyObject, earlier: AnyObject): unknown {
  const mountsOf = (list: typeof hostPathMounts) => [live, earlier].map(workloadOf).map((one) => one && list(one));
  const [now = [], then = []] = mountsOf(hostPathMounts);
  const [written = [], writtenThen = []] = mountsOf(writableMounts).map((list) => list?.map(({ path }) => path));
  // A mount that becomes read-only again is saved completely only on request.
  const needsRequest = ({ path, workload }: (typeof then)[number]) =>
    key === includeMountsAnnotation &&
    !!workload.composeService &&
    written.includes(path) &&
    !writtenThen.includes(path);
  const namesOf = (mounts: typeof now) => mounts.map(({ names }) => names);
  if (equalJson(namesOf(now), namesOf(then)) && !then.some(needsRequest)) return settingOf(live, key);
  const named = then.filter(
    (mount) => needsRequest(mount) || isMountNamedIn(key, now.find(({ path }) => path === mount.path) ?? mount),
  );
  return named.map(({ path }) => path).join(",") || undefined;
}

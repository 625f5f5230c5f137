/** The settings that a rollback leaves as they are. They protect the data, and bad code must not cost an app that. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { objectName } from "../../compose/project/names.ts";
import { startFirstOnVolumes } from "../../compose/service/mounts.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { projectOf } from "../../model/objects/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readRecord } from "../../model/record/store.ts";
import { isFailoverOn, withFailoverMark } from "../../model/settings/failover_mark.ts";
import { type LimitSettings, limitKinds } from "../../model/settings/resource_limits.ts";
import { parseSettingsSecret, readSettings, settingsLabel, settingsSecret } from "../../model/settings/saved.ts";
import type { SavedSettings } from "../../model/settings/schema.ts";
import { everyService, serviceEntryText } from "../../model/settings/service_entry_text.ts";
import { isSyncWritesOn, withSyncWritesMark } from "../../model/settings/sync_writes_mark.ts";
import { type AppContents, isSetToStopFirst } from "../../plan/facts/sql_databases.ts";

export async function withKeptSettings(
  api: RestClient,
  id: DeploymentId,
  bundle: Bundle,
  live: readonly LiveObject[],
): Promise<Bundle> {
  if (id.type !== "compose") return bundle;
  const current = (await readRecord(api, id))?.services ?? [];
  const marked = await withCurrentContinuousBackup(api, id, await withCurrentFailover(api, id, bundle, live));
  const kept = await withCurrentStopFirst(api, id, marked, current);
  const limitNotes = undoneLimitNotes(kept, await readSettings(api, id));
  return { ...kept, notes: [...kept.notes, ...startFirstNotes(kept, current), ...limitNotes] };
}

/** Limits are not kept, because a limit may be what broke the release. */
const undoneLimitNotes = ({ definition }: Bundle, current: LimitSettings | undefined): Note[] =>
  limitKinds.flatMap(({ setting }) =>
    Object.entries(current?.[setting] ?? {})
      .filter(([service, value]) => definition?.settings[setting]?.[service] !== value)
      .map(
        (entry) =>
          noteOf`LimitUndone: this also undoes --${setting} ${serviceEntryText(entry)}, which the earlier release did not have`,
      ),
  );

/** That order is not kept, because the restored release may have a database in its volumes. */
const startFirstNotes = ({ services }: Bundle, current: AppContents["services"]): Note[] =>
  services
    .filter(({ name, updateOrder }) =>
      current.some((one) => one.workload === name && one.updateOrder === startFirstOnVolumes && !updateOrder),
    )
    .map(
      ({ name }) =>
        noteOf`UpdateOrderUndone: this also undoes --update-order ${name}=start-first, which the earlier release did not have`,
    );

async function withCurrentFailover(api: RestClient, id: DeploymentId, bundle: Bundle, live: readonly LiveObject[]) {
  const own = live.filter((one) => projectOf(one) === bundle.project);
  const isOn = isFailoverOn(own);
  const wasOn = bundle.manifests.some(({ object }) => hasFailoverMark(object));
  const syncs = isSyncWritesOn(own);
  if (own.length === 0 || (isOn === wasOn && syncs === isSyncWritesOn(bundle.manifests))) return bundle;
  const marked = (object: Manifest["object"]) => withSyncWritesMark(withFailoverMark(object, isOn), syncs);
  const manifests = bundle.manifests.map((one) => ({
    ...one,
    object: marked(one.object),
    originalObject: marked(one.originalObject),
  }));
  const change = { failover: isOn || undefined, syncWrites: syncs || undefined };
  return withSettings(api, id, { ...bundle, manifests }, change);
}

async function withCurrentContinuousBackup(api: RestClient, id: DeploymentId, bundle: Bundle): Promise<Bundle> {
  const { continuousBackup } = (await readSettings(api, id)) ?? {};
  return continuousBackup === bundle.definition?.settings.continuousBackup
    ? bundle
    : withSettings(api, id, bundle, { continuousBackup });
}

/** A service whose versions must never run at once stops first, even for a release from before its owner said so. */
async function withCurrentStopFirst(
  api: RestClient,
  id: DeploymentId,
  bundle: Bundle,
  current: AppContents["services"],
): Promise<Bundle> {
  const services = bundle.services.map((one) =>
    isSetToStopFirst(current, one.name) && one.updateOrder !== "stop-first"
      ? { ...one, updateOrder: "stop-first" }
      : one,
  );
  if (services.every((one, at) => one === bundle.services[at])) return bundle;
  const kept = Object.entries((await readSettings(api, id))?.updateOrder ?? {}).filter(
    ([service, order]) =>
      order === "stop-first" && (service === everyService || services.some(({ name }) => name === objectName(service))),
  );
  if (kept.length === 0) return { ...bundle, services };
  const updateOrder = { ...bundle.definition?.settings.updateOrder, ...Object.fromEntries(kept) };
  return withSettings(api, id, { ...bundle, services }, { updateOrder });
}

/** Changes the settings that the rollback saves. */
export async function withSettings(
  api: RestClient,
  { name, namespace }: DeploymentId,
  bundle: Bundle,
  change: Pick<
    SavedSettings,
    "failover" | "syncWrites" | "updateOrder" | "continuousBackup" | "passwords" | "allowFrom"
  > &
    Partial<Pick<SavedSettings, "variables">>,
): Promise<Bundle> {
  const { definition } = bundle;
  const stored = bundle.manifests.find(({ object }) => object.metadata?.labels?.[settingsLabel] !== undefined);
  const settings = parseSettingsSecret(stored?.object) ?? {
    variables: {},
    directories: (await readSettings(api, { name, namespace }))?.directories ?? [],
  };
  const secret = settingsSecret(name, { ...settings, ...change });
  const object = { ...secret, metadata: { ...secret.metadata, namespace } };
  const manifests: Manifest[] = [
    { source: "settings", kind: secretKind, namespace, name: secret.metadata.name, object, originalObject: object },
    ...bundle.manifests.filter((one) => one !== stored),
  ];
  return {
    ...bundle,
    manifests,
    definition: definition && { ...definition, settings: { ...definition.settings, ...change } },
  };
}

/** The steps of an undelete that are specific to a removed app. See "Apps" in ../trash/DESIGN.md. */
import { isDeepStrictEqual } from "node:util";
import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import { parseReleases } from "../../../apps/model/releases/release.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { sourceSecretPrefix, sourceSecretType } from "../../../wherry_api/deploy/source_secret.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { undeleteCommand } from "../trash/deletions.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";
import { type UndeleteContext, undefinedIfNotFound } from "./undelete_context.ts";
import type { UndeleteSource } from "./undelete_plan.ts";

const isAppRecord = ({ plural, object }: RestorableObject) =>
  plural === "configmaps" && metadataOf(object).labels?.[recordLabel] !== undefined;

/** Lists the live records of the app that differ from the saved ones. */
async function changedRecords({ client }: UndeleteContext, objects: readonly RestorableObject[]) {
  const changed = [];
  for (const { object } of objects.filter(isAppRecord)) {
    const live = await undefinedIfNotFound(client.get(configMapKind, metadataOf(object)));
    if (live !== undefined && !isDeepStrictEqual(live.data, object.data)) changed.push(live);
  }
  return changed;
}

/** Throws if the app was deployed again, because its old data would then run with the new variables. */
export async function checkAppIsGone(context: UndeleteContext, { deletion, objects }: UndeleteSource): Promise<void> {
  const { name, namespace } = deletion;
  const records = await changedRecords(context, objects);
  if (records.some(({ data }) => parseReleases(data?.[releasesKey]).length > 0))
    throw new Error(
      `nothing was undeleted: the app ${name} was deployed again. To put the new app into the trash, run: wherry remove ${name} -n ${namespace} --volumes\nThen run: ${undeleteCommand(deletion)}`,
    );
  for (const { object } of objects.filter(({ plural }) => plural === "secrets")) {
    const metadata = metadataOf(object);
    const live = await undefinedIfNotFound(context.client.get(secretKind, metadata));
    if (live !== undefined && !isDeepStrictEqual(live.data, object.data))
      throw new Error(
        `nothing was undeleted: the Secret ${metadata.name} in the namespace ${metadata.namespace} has other data now. To get the old data, delete it and run this command again`,
      );
  }
}

/** Deletes the records that the removal left without releases, so that the saved ones take their place. */
export async function removeLeftoverRecords(context: UndeleteContext, { objects }: UndeleteSource): Promise<void> {
  for (const { metadata } of await changedRecords(context, objects)) {
    const { uid, resourceVersion } = metadata;
    await context.client.delete(configMapKind, metadata, { preconditions: { uid, resourceVersion } });
  }
}

/** Warns if the owner still has to do something. */
export async function reportUndeletedApp(context: UndeleteContext, source: UndeleteSource): Promise<void> {
  const { name, namespace } = source.deletion;
  const { objects } = source;
  await context.print(`The app ${name} is back, with its volumes and settings`);
  const gitSource = objects.find(({ object }) => object.type === sourceSecretType);
  if (gitSource !== undefined) {
    const sourceName = metadataOf(gitSource.object).name.slice(sourceSecretPrefix.length);
    return context.warn(`Its Git source is paused. To resume it, run: wherry source resume ${sourceName}`);
  }
  if (!objects.some(({ plural }) => /^(deployment|statefulset|daemonset|job|cronjob)s$/.test(plural)))
    await context.warn(
      `It has no services. To deploy them, run: wherry deploy --name ${name} -n ${namespace} --saved-files`,
    );
}

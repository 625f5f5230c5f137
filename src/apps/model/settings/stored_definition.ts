/** Reads an app's definition from its releases, or from where versions before 0.3.0 saved its files. */
import { z } from "zod";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";
import { limits } from "../objects/input_limits.ts";
import type { ObjectRef } from "../objects/manifest.ts";
import type { DeploymentId } from "../record/record.ts";
import { savedFilesSecretName, savedObjectsKey, savedRequestKey } from "../record/secret_names.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { type ReleaseContent, readContent } from "../releases/content.ts";
import { readAppliedReleases } from "../releases/ledger.ts";
import type { Release } from "../releases/release.ts";
import { AppDefinition } from "./definition.ts";
import type { ProjectRef } from "./saved.ts";
import { AppSettings, settingsOf } from "./schema.ts";

/** The fields of the deploy request that versions before 0.3.0 saved. */
const LegacyRequest = AppSettings.extend({
  ...AppDefinition.pick({ files: true, paths: true, buildsNamedImages: true }).shape,
});
type LegacyRequest = z.infer<typeof LegacyRequest>;

/** Returns the release's definition. Versions before 0.3.0 stored only the console's request. */
export const definitionIn = ({ definition, request }: ReleaseContent): AppDefinition | undefined =>
  AppDefinition.safeParse(definition).data ?? definitionOfRequest(LegacyRequest.safeParse(request).data);

const definitionOfRequest = (request: LegacyRequest | undefined): AppDefinition | undefined =>
  request && {
    files: request.files,
    paths: request.paths,
    buildsNamedImages: request.buildsNamedImages,
    settings: settingsOf(request),
  };

/** A deploy stores its files only after its last change, or when it ends. An interrupted one does neither. */
const endedBeforeSaving = ({ outcome, isSaved, failure }: Release) =>
  outcome === "unfinished" ? !isSaved : outcome === "failed" && isSaved === undefined && failure === undefined;

/** Returns the release whose files and settings are the saved ones. `applied` is newest first. */
export const savedReleaseOf = (applied: readonly Release[]) => applied.find((one) => !endedBeforeSaving(one));

export const readSavedRelease = async (api: RestClient, id: DeploymentId) =>
  savedReleaseOf(await readAppliedReleases({ api }, id));

export async function readNewestContent(api: RestClient, id: DeploymentId) {
  const newest = await readSavedRelease(api, id);
  return newest && readContent(api, id, newest.number).catch(ignoreForbiddenOrNotFound);
}

/**
 * Returns the definition of the newest release, or undefined if it has none or the user may not read it. With
 * `acceptsOlderFiles`, falls back to the files that the console before 0.3.0 saved, which a deploy from the command
 * line did not update.
 */
export async function readDefinition(api: RestClient, id: DeploymentId, { acceptsOlderFiles = false } = {}) {
  const content = await readNewestContent(api, id);
  const definition = content && definitionIn(content);
  if (definition !== undefined || content?.definition === null || !acceptsOlderFiles) return definition;
  return definitionOfRequest(await readLegacyRequest(api, id));
}

const findLegacySecret = (api: RestClient, { namespace, name }: ProjectRef) =>
  findObject(api, resourcePath(secretKind, namespace, savedFilesSecretName(name.replaceAll("_", "-")))).catch(
    ignoreForbiddenOrNotFound,
  );

function jsonAt(secret: AnyObject | undefined, key: string): unknown {
  return tryParseJson(Buffer.from(String(fieldOf(secret, "data", key)), "base64").toString());
}

const readLegacyRequest = async (api: RestClient, app: ProjectRef): Promise<LegacyRequest | undefined> =>
  LegacyRequest.safeParse(jsonAt(await findLegacySecret(api, app), savedRequestKey)).data;

const Objects = z.array(
  z.object({ apiVersion: z.string(), kind: z.string(), namespace: z.string().optional(), name: z.string() }),
);

/** Returns the objects of manifests that a version before 0.2.1 applied without a record. */
export const readLegacyObjects = async (api: RestClient, app: ProjectRef): Promise<ObjectRef[]> =>
  parseSavedObjects(await findLegacySecret(api, app), app.namespace);

/** Objects in other namespaces are ignored, because an editor of this namespace can forge the list. */
export function parseSavedObjects(secret: AnyObject | undefined, ownNamespace: string): ObjectRef[] {
  const value = jsonAt(secret, savedObjectsKey);
  const objects = Objects.safeParse(Array.isArray(value) ? value.slice(0, 2 * limits.objects) : []).data ?? [];
  return objects.filter(({ namespace }) => namespace === ownNamespace);
}

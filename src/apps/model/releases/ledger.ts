/**
 * Stores the releases (the deploy history) of an app. They are in the same ConfigMap as the app's "record", which lists
 * the app's objects.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject, readAnyList } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import type { DeployContext } from "../api/context.ts";
import { recordLabel, releasesKey } from "../record/keys.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound, recordPath } from "../record/store.ts";
import { appliedReleases, keptImages, parseReleases, type Release, withoutOldReleases } from "./release.ts";

/** Returns the releases, newest first. */
export async function readReleases(api: RestClient, id: DeploymentId): Promise<Release[]> {
  return parseReleases(fieldOf(await findObject(api, recordPath(id)), "data", releasesKey));
}

/**
 * Applies `change` to the list of releases, and retries on conflict. Returns the new list, or undefined if the
 * app has no record.
 */
export async function updateReleases(
  api: RestClient,
  id: DeploymentId,
  change: (releases: readonly Release[]) => readonly Release[],
): Promise<Release[] | undefined> {
  return retryOnConflict(async () => {
    const configMap = await findObject(api, recordPath(id));
    if (configMap?.metadata?.labels?.[recordLabel] === undefined) return undefined;
    const stored = fieldOf(configMap, "data", releasesKey);
    const releases = withoutOldReleases(change(parseReleases(stored)));
    const text = JSON.stringify(releases);
    if (text === (stored ?? "[]")) return releases;
    const data = Object.assign({}, configMap.data, { [releasesKey]: text });
    await api.json({ method: "PUT", path: recordPath(id), body: { ...configMap, data } });
    return releases;
  });
}

export function updateRelease(api: RestClient, id: DeploymentId, number: number, change: Partial<Release>) {
  return updateReleases(api, id, (all) => all.map((one) => (one.number === number ? { ...one, ...change } : one)));
}

/** Lists the images that must not be garbage-collected, because a recent release uses them. */
export async function listRecentReleaseImages(api: RestClient): Promise<string[]> {
  const { items } = await readAnyList(api, configMapKind, undefined, { labelSelector: recordLabel });
  return items.flatMap((record) => keptImages(parseReleases(fieldOf(record, "data", releasesKey))));
}

/** Returns when the record was last written, by the server's clock. */
export async function lastWriteTime(api: RestClient, id: DeploymentId): Promise<string | undefined> {
  const writes = listAt(await findObject(api, recordPath(id)), "metadata", "managedFields");
  return writes
    .flatMap((write) => fieldOf(write, "time") ?? [])
    .map(String)
    .sort()
    .at(-1);
}

/** The applied releases, newest first. Empty if the caller may not read them. */
export const readAppliedReleases = async ({ api }: Pick<DeployContext, "api">, id: DeploymentId) =>
  appliedReleases((await readReleases(api, id).catch(ignoreForbiddenOrNotFound)) ?? []);

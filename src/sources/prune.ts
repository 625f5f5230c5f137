/** Records which objects an apply created, and deletes those that were later removed from Git. */
import { type RestClient, resourcePath } from "../client/rest/api_connection.ts";
import { findObject } from "../client/rest/object.ts";
import type { Change } from "../deploy/preview.ts";
import { allKinds } from "../kinds/all.ts";
import { isNotFound } from "../kinds/meta/status_error.ts";
import { type Inventory, isPrunable, objectKey } from "./inventory.ts";
import type { SourceObject } from "./source.ts";

/** Only built-in kinds are ever pruned. */
function pathOf({ apiVersion, kind, namespace, name }: SourceObject): string | undefined {
  const builtIn = allKinds.find((each) => each.kind === kind && each.apiVersion === apiVersion);
  return builtIn && resourcePath(builtIn, namespace, name);
}

export async function createdUids(api: RestClient, changes: readonly Change[]): Promise<Map<string, string>> {
  const uids = new Map<string, string>();
  for (const { object, action } of changes) {
    const path = action === "create" || action === "replace" ? pathOf(object) : undefined;
    const uid = path === undefined ? undefined : (await findObject(api, path).catch(() => undefined))?.metadata?.uid;
    if (uid !== undefined) uids.set(objectKey(object), uid);
  }
  return uids;
}

export async function prune(api: RestClient, removed: Inventory): Promise<void> {
  // A NetworkPolicy is deleted after the pods that it protects.
  const last = ({ kind }: SourceObject) => Number(kind === "NetworkPolicy");
  for (const object of removed.toSorted((a, b) => last(a) - last(b))) {
    const path = pathOf(object);
    const live = path === undefined ? undefined : await findObject(api, path);
    if (path === undefined || live === undefined || !isPrunable(object, live)) continue;
    const body = { propagationPolicy: "Background", preconditions: { uid: object.uid } };
    await api.json({ method: "DELETE", path, body }).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
  }
}

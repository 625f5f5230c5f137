/** Re-creates the missing API objects for `wherry undelete`, and restores their owner references. */
import { isDeepStrictEqual } from "node:util";
import type { Client } from "../../../client/client.ts";
import { describeError } from "../../../env/log.ts";
import type { AnyKind, KubeObject } from "../../../kinds/kind.ts";
import { isAlreadyExists, StatusError } from "../../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../../lib/json/text.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { withoutAllocatedAddresses } from "../../backup/restored_objects.ts";
import { keyOf, metadataOf } from "./undeleted_objects.ts";

interface Context {
  readonly client: Client;
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
}

export function kindOf({ plural, object: { apiVersion, kind } }: RestorableObject): AnyKind {
  const [version, group = ""] = String(apiVersion).split("/").reverse();
  const namespaced = !(plural === "namespaces" && group === "");
  // Safe cast: the client needs only these fields, and custom resources have no definition here.
  return { group, version, plural, apiVersion, kind, namespaced } as unknown as AnyKind;
}

/**
 * Creates the missing `objects`. `originals` are the same objects as they were before the deletion, with their UIDs and
 * owner references. Returns false if an object cannot be created, or if a Secret or ConfigMap already exists with
 * different data.
 */
export async function createObjects(
  context: Context,
  objects: readonly RestorableObject[],
  originals: readonly RestorableObject[],
): Promise<boolean> {
  const { client } = context;
  const originalMetadata = new Map(originals.map((each) => [keyOf(each), metadataOf(each.object)]));
  const newUidByOldUid = new Map<string, string>();
  const objectsWithoutOwners: RestorableObject[] = [];
  let isComplete = true;
  for (const each of objects) {
    const name = `${each.plural}/${metadataOf(each.object).name}`;
    try {
      const created = await createIfMissing(client, each);
      const liveObject = created ?? { ...(await client.get(kindOf(each), metadataOf(each.object))) };
      newUidByOldUid.set(originalMetadata.get(keyOf(each))?.uid ?? "", metadataOf(liveObject).uid);
      if (!metadataOf(liveObject).ownerReferences?.length) objectsWithoutOwners.push(each);
      if (created !== undefined) await context.print(`${name} undeleted`);
      else if (each.object.data === undefined || isDeepStrictEqual(each.object.data, liveObject.data))
        await context.print(`${name} already exists, unchanged`);
      else {
        isComplete = false;
        await context.warn(`error: ${name} exists with other data. For the old data, delete it and run this again`);
      }
    } catch (error) {
      if (each.plural === "namespaces") throw error;
      isComplete = false;
      await context.warn(`error: ${name} could not be undeleted: ${describeError(error)}`);
    }
  }
  for (const each of objectsWithoutOwners) {
    const ownerReferences = (originalMetadata.get(keyOf(each))?.ownerReferences ?? []).flatMap((owner) => {
      const uid = newUidByOldUid.get(owner.uid);
      return uid === undefined ? [] : [{ ...owner, uid }];
    });
    if (ownerReferences.length === 0) continue;
    const patch = { metadata: { ownerReferences } };
    await client.patch(kindOf(each), metadataOf(each.object), "application/merge-patch+json", patch);
  }
  return isComplete;
}

/** Creates the object and returns it, or returns undefined if it already exists. */
export async function createIfMissing(
  client: Client,
  savedObject: RestorableObject,
): Promise<RestorableObject["object"] | undefined> {
  const kind = kindOf(savedObject);
  const send = async (object: RestorableObject["object"]) => {
    try {
      // Serialize and parse the object to drop undefined fields, as an HTTP request would.
      return { ...(await client.create(kind, parseJson(stringifyJson(object)) as KubeObject, { restored: true })) };
    } catch (error) {
      if (isAlreadyExists(error)) return undefined;
      throw error;
    }
  };
  try {
    return await send(savedObject.object);
  } catch (error) {
    // Another Service may have taken the cluster IP or node port since. If so, retry with newly allocated ones.
    const isTaken = error instanceof StatusError && error.reason === "Invalid" && /allocated/.test(error.message);
    if (savedObject.plural !== "services" || !isTaken) throw error;
    return send({ ...savedObject.object, spec: withoutAllocatedAddresses(savedObject.object.spec) });
  }
}

/** Restores one namespace from a backup into the running cluster. */
import type { Backup } from "../../backup/archive.ts";
import { objectsOf } from "../../backup/objects.ts";
import {
  type AnyRecord,
  type RestorableObject,
  restorableObjects,
  withoutAllocatedAddresses,
} from "../../backup/restored_objects.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { isAlreadyExists, StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { type ApiConnection, resourcePath } from "../client/api_connection.ts";
import { findObject } from "../client/object.ts";
import { ExitError, formatError } from "../errors.ts";
import { VolumeRestore } from "./restore_volumes.ts";
import type { Claim, Volume } from "./restored_claims.ts";

/** Creates the objects that are missing, and leaves the others as they are. Exits with 1 if that is incomplete. */
export async function restoreNamespace(
  cli: Cli,
  backup: Backup,
  namespace: string,
  revision: number | undefined,
): Promise<void> {
  const { api } = await cli.session();
  const backedUp = objectsOf(backup, namespace, revision, cli.env.random);
  const found = restorableObjects(backedUp.objects);
  const claimNames = new Set(found.filter(isClaim).map(nameOf));
  // Sound: stored objects were validated against their kinds' schemas.
  const claims = backedUp.objects
    .filter((each) => isClaim(each) && claimNames.has(nameOf(each)))
    .map(({ object }) => object as unknown as Claim);
  const volumes = backedUp.volumes.map(({ object }) => object as unknown as Volume);
  await checkNotTerminating(api, namespace);
  const storage = new VolumeRestore(cli, api, namespace);
  await storage.reserve({ manifest: backup.manifest, claims, volumes });
  let failed = false;
  for (const each of found) {
    const name = `${each.plural}/${nameOf(each)}`;
    const claim = isClaim(each) ? claims.find(({ metadata }) => metadata.name === nameOf(each)) : undefined;
    const object = claim === undefined ? each.object : storage.claimToCreate(each.object, claim);
    if (object === undefined) continue;
    try {
      await create(api, namespace, { ...each, object });
      await cli.print(`${name} restored`);
    } catch (error) {
      if (isAlreadyExists(error)) {
        await cli.print(`${name} already exists, unchanged`);
        continue;
      }
      failed = true;
      await cli.warn(formatError(error, `${name} could not be restored`));
    }
  }
  if (!(await storage.finish()) || failed) throw new ExitError(1);
}

const isClaim = ({ plural }: RestorableObject) => plural === "persistentvolumeclaims";
const nameOf = ({ object: { metadata } }: RestorableObject) => (isRecord(metadata) ? String(metadata.name) : "");

async function checkNotTerminating(api: ApiConnection, namespace: string): Promise<void> {
  const present = await findObject(api, resourcePath(namespaceKind, undefined, namespace));
  if (present?.metadata?.deletionTimestamp !== undefined)
    throw new Error(
      `the namespace ${namespace} is still being deleted, so nothing was restored. Wait until it is gone: wherry wait --for=delete namespace/${namespace}`,
    );
}

async function create(api: ApiConnection, namespace: string, { plural, object }: RestorableObject): Promise<void> {
  const version = String(object.apiVersion);
  const root = version.includes("/") ? `/apis/${version}` : `/api/${version}`;
  const path =
    plural === "namespaces" ? `${root}/${plural}` : `${root}/namespaces/${encodeURIComponent(namespace)}/${plural}`;
  const send = (body: AnyRecord) => api.json({ method: "POST", path, body });
  try {
    await send(object);
  } catch (error) {
    // Another Service may have its address or its port by now.
    const isTaken = error instanceof StatusError && error.reason === "Invalid" && /allocated/.test(error.message);
    if (plural !== "services" || !isTaken) throw error;
    await send({ ...object, spec: withoutAllocatedAddresses(object.spec) });
  }
}

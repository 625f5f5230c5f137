/** Restores one namespace from a backup into the running cluster. */
import type { Backup } from "../../backup/archive.ts";
import { objectsOf } from "../../backup/objects.ts";
import {
  type AnyRecord,
  type RestorableObject,
  restorableObjects,
  withoutAllocatedAddresses,
} from "../../backup/restored_objects.ts";
import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { isAlreadyExists, StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { ExitError, formatError } from "../errors.ts";
import type { DataRestore } from "./restore_data.ts";
import { readVolumeState, VolumeRestore } from "./restore_volumes.ts";
import { type Claim, planRestoredClaim, type Volume } from "./restored_claims.ts";

export interface NamespaceRestoreOptions {
  /** Absent if no volume data is restored. */
  readonly data?: DataRestore | undefined;
  readonly newName?: string | undefined;
  /** Also replace the data of claims that exist. */
  readonly inPlace?: boolean | undefined;
  readonly allowEmpty?: boolean | undefined;
}

/** Creates the objects that are missing, and leaves the others as they are. Exits with 1 if that is incomplete. */
export async function restoreNamespace(
  cli: Cli,
  backup: Backup,
  original: string,
  revision: number | undefined,
  options: NamespaceRestoreOptions = {},
): Promise<void> {
  const { api } = await cli.session();
  const { data, newName: namespace = original, inPlace = false, allowEmpty = false } = options;
  const backedUp = objectsOf(backup, original, revision, cli.env.random);
  const restorable = restorableObjects(backedUp.objects).map((each) => inNamespace(each, original, namespace));
  const claimNames = new Set(restorable.filter(isClaim).map(nameOf));
  // Sound: stored objects were validated against their kinds' schemas.
  const saved = backedUp.objects
    .filter((each) => isClaim(each) && claimNames.has(nameOf(each)))
    .map(({ object }) => object as unknown as Claim);
  const volumes = backedUp.volumes.map(({ object }) => object as unknown as Volume);
  const clusterUid = namespace === original ? backup.manifest.clusterUid : undefined;
  await checkNotTerminating(api, namespace);

  // The data comes before any workload, because a StatefulSet would create its missing claim with an empty volume.
  const done = new Set<RestorableObject | undefined>();
  let failed = false;
  if (data !== undefined) {
    const first = restorable.find(({ plural }) => plural === "namespaces");
    if (first !== undefined && !(await createAndReport(cli, api, namespace, first))) throw new ExitError(1);
    done.add(first);
    const { state, existing } = await readVolumeState(api, namespace, { clusterUid, claims: saved, volumes });
    for (const claim of saved.filter((each) => data.hasData(each))) {
      const { name } = claim.metadata;
      const current = existing.find(({ metadata }) => metadata.name === name);
      const { action } = planRestoredClaim(claim, state);
      const survives = namespace === original && (action === "rebind" || action === "recreate");
      // A claim without a volume has no data to replace.
      const hasVolume = state.present?.some(({ metadata }) => metadata.name === current?.spec.volumeName) ?? false;
      if (!inPlace && (hasVolume || (current === undefined && survives))) {
        await cli.warn(`persistentvolumeclaims/${name} keeps the data that it has. To replace it, add --in-place`);
        continue;
      }
      await data.restoreClaim(claim, volumes, { namespace, name, inPlace: true });
      done.add(restorable.find((each) => isClaim(each) && nameOf(each) === name));
      claimNames.delete(name);
    }
    for (const { metadata } of inPlace ? saved.filter((each) => !data.hasData(each)) : [])
      await cli.warn(
        `WARNING: the backup has NO DATA for persistentvolumeclaims/${metadata.name}, so none was replaced`,
      );
    failed = !(await data.restoreImages(backedUp.objects));
  }

  const found = restorable.filter((each) => !done.has(each));
  const claims = saved
    .filter(({ metadata }) => claimNames.has(metadata.name))
    .map((claim) => ({ ...claim, metadata: { ...claim.metadata, namespace } }));
  const storage = new VolumeRestore(cli, api, namespace);
  await storage.reserve({ clusterUid, claims, volumes }, allowEmpty);
  for (const each of found) {
    const claim = isClaim(each) ? claims.find(({ metadata }) => metadata.name === nameOf(each)) : undefined;
    const object = claim === undefined ? each.object : storage.claimToCreate(each.object, claim);
    if (object !== undefined && !(await createAndReport(cli, api, namespace, { ...each, object }))) failed = true;
  }
  if (!(await storage.finish()) || failed) throw new ExitError(1);
}

/** Returns false if the object neither exists nor could be created. */
async function createAndReport(
  cli: Cli,
  api: ApiConnection,
  namespace: string,
  each: RestorableObject,
): Promise<boolean> {
  const name = `${each.plural}/${nameOf(each)}`;
  try {
    await create(api, namespace, each);
    await cli.print(`${name} restored`);
  } catch (error) {
    if (!isAlreadyExists(error)) {
      await cli.warn(formatError(error, `${name} could not be restored`));
      return false;
    }
    await cli.print(`${name} already exists, unchanged`);
  }
  return true;
}

/** Moves an object to another namespace. References to the old one are changed only in role bindings. */
function inNamespace({ plural, object }: RestorableObject, from: string, to: string): RestorableObject {
  if (from === to) return { plural, object };
  const metadata = isRecord(object.metadata) ? object.metadata : {};
  if (plural === "namespaces") {
    const labels = { ...(isRecord(metadata.labels) ? metadata.labels : {}), "kubernetes.io/metadata.name": to };
    return { plural, object: { ...object, metadata: { ...metadata, name: to, labels } } };
  }
  const moved = { ...object, metadata: { ...metadata, namespace: to } };
  if (plural === "services" && isRecord(object.spec) && object.spec.clusterIP !== "None")
    return { plural, object: { ...moved, spec: withoutAllocatedAddresses(object.spec) } };
  if (plural !== "rolebindings" || !Array.isArray(object.subjects)) return { plural, object: moved };
  const subjects = object.subjects.map((subject: unknown) =>
    isRecord(subject) && subject.namespace === from ? { ...subject, namespace: to } : subject,
  );
  return { plural, object: { ...moved, subjects } };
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

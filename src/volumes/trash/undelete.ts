/** Brings back a deleted namespace or claim. Every step can be repeated, and nothing changes until all checks pass. */
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { humanDuration } from "../../lib/duration.ts";
import { isRecord } from "../../lib/record.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import {
  type ClaimState,
  claimFor,
  type DataPlan,
  fits,
  nodeOf,
  planData,
  recoveryAnnotation,
  type Volume,
} from "./claim_plan.ts";
import { createObjects } from "./create_objects.ts";
import { type Deletion, listDeletions, type TrashContents } from "./deletions.ts";
import { packContents, readKept, removeKept, saveKept } from "./kept_objects.ts";
import { recoverFromTrash } from "./operations.ts";
import { claimsIn, isClaim, type KeptObject, metadataOf, objectsToCreate } from "./undeleted_objects.ts";

export interface UndeleteRequest {
  readonly kind: "namespace" | "pvc";
  readonly namespace: string;
  readonly name: string;
  /** Required if the name was deleted more than once. */
  readonly id?: string | undefined;
  /** Deletes claims that have the same names now, and restarts their pods. Their data goes to the trash. */
  readonly replace?: boolean | undefined;
  /** Goes on if data or objects are missing. A claim without its data stays Pending. */
  readonly partial?: boolean | undefined;
}

export interface UndeleteContext extends VolumeCluster {
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
}

type PlannedClaim = ClaimState & { readonly plan: DataPlan };

const waitLimitMs = 120_000;
const pollMs = 500;
const mergePatch = "application/merge-patch+json";

const orUndefined = <T>(work: Promise<T>) =>
  work.catch((error: unknown) => {
    if (isNotFound(error)) return undefined;
    throw error;
  });

/** Polls until `check` returns no reason to wait. Resolves to the last reason if the time runs out. */
async function waitWhile(context: UndeleteContext, check: () => Promise<string | undefined>) {
  const { clock } = context;
  const startMs = clock.monotonicMs();
  let isReported = false;
  for (;;) {
    const reason = await check();
    const elapsedMs = clock.monotonicMs() - startMs;
    if (reason === undefined || elapsedMs >= waitLimitMs) return reason;
    if (!isReported && elapsedMs >= 2000) {
      isReported = true;
      await context.warn(`waiting: ${reason}`);
    }
    await sleep(clock, pollMs);
  }
}

async function mustEnd(context: UndeleteContext, check: () => Promise<string | undefined>): Promise<void> {
  const reason = await waitWhile(context, check);
  if (reason !== undefined) throw new Error(`${reason}. Run this command again when that has changed`);
}

/** Resolves to whether everything came back. Otherwise the deletion stays listed, so the command can be repeated. */
export async function undelete(context: UndeleteContext, request: UndeleteRequest): Promise<boolean> {
  const { client } = context;
  const { namespace } = request;
  await awaitDeletion(context, request);
  const deletion = choose(await listDeletions(context), request, context.clock.now());
  const { objects, volumes } = await contentsOf(context, deletion, request);
  const { claims, trash } = await planClaims(context, deletion, objects, volumes);
  const omitted = request.kind === "namespace" ? (deletion.kept?.omitted ?? []) : [];
  const problems = [
    ...claims.flatMap(({ claim, plan }) => ("why" in plan ? [`claim ${claim.metadata.name}: ${plan.why}`] : [])),
    ...omitted.map((what) => `not kept: ${what}`),
  ];
  if (problems.length > 0 && !request.partial) {
    const hint = request.kind === "namespace" ? "\nTo bring back the rest, add --partial" : "";
    throw new Error(`nothing was undeleted:\n  ${problems.join("\n  ")}${hint}`);
  }
  const available = claims.filter(({ plan }) => "volume" in plan);
  const conflicts = available.filter(isConflict);
  for (const conflict of conflicts) await checkReplaceable(context, conflict, request, trash);

  if (deletion.kept === undefined) await keepForRepetition(context, deletion, objects);
  // Volumes come first and workloads last, so no claim is ever provisioned with an empty volume.
  for (const each of available) await restoreVolume(context, each);
  for (const conflict of conflicts) await removeCurrentClaim(context, conflict);
  const toCreate = objectsToCreate(objects).flatMap((each) => {
    const planned = isClaim(each) ? claims.find(isNamed(metadataOf(each.object).name)) : undefined;
    if (planned === undefined) return [each];
    // The node creates the claim of an image's volume, and no pod waits for it.
    if ("why" in planned.plan && imageVolumeOf(planned.claim) !== undefined) return [];
    return [withVolume(each, planned)];
  });
  const isCreated = await createObjects(context, toCreate, objects);
  for (const each of available) await awaitBinding(context, each);

  for (const problem of problems) await context.warn(`error: ${problem}`);
  if (available.length < claims.length)
    await context.warn(
      `A claim without its data stays Pending, and its pods wait. Run this command again if the data becomes available. To start with an empty volume instead, delete the claim (wherry delete pvc NAME -n ${namespace}) and create it again`,
    );
  const isComplete = isCreated && problems.length === 0;
  if (isComplete && deletion.kind === request.kind) await removeKept(client, deletion.id);
  return isComplete;
}

const isNamed = (name: string) => (each: PlannedClaim) => each.claim.metadata.name === name;

const isConflict = ({ claim, current }: PlannedClaim) =>
  current !== undefined && current.spec.volumeName !== claim.spec.volumeName;

async function awaitDeletion(context: UndeleteContext, { kind, namespace, name }: UndeleteRequest): Promise<void> {
  const { client } = context;
  await mustEnd(context, async () => {
    const present = await orUndefined(client.get(namespaceKind, { name: namespace }));
    if (present?.metadata.deletionTimestamp !== undefined) return `the namespace ${namespace} is still being deleted`;
    if (kind === "namespace") return undefined;
    if (present === undefined)
      throw new Error(
        `the namespace ${namespace} does not exist. Create it, or bring it back with: wherry undelete namespace ${namespace}`,
      );
    const claim = await orUndefined(client.get(persistentVolumeClaimKind, { namespace, name }));
    if (claim?.metadata.deletionTimestamp === undefined) return undefined;
    return `the claim ${name} is still being deleted, which finishes when you delete the pods that use it`;
  });
}

function choose({ deletions, unreachable }: TrashContents, request: UndeleteRequest, nowMs: number): Deletion {
  const { kind, namespace, name, id } = request;
  const matches = deletions.filter(
    (each) =>
      each.namespace === namespace &&
      (id === undefined || each.id === id) &&
      ((each.kind === kind && each.name === name) ||
        (kind === "pvc" && each.kept?.claims.some((claim) => claim.name === name))),
  );
  const subject = kind === "namespace" ? `the namespace ${name}` : `the claim ${name} of namespace ${namespace}`;
  const [first] = matches;
  if (first === undefined) {
    const down = unreachable.size === 0 ? "" : ` These nodes are unreachable: ${[...unreachable.keys()].join(", ")}.`;
    throw new Error(
      `${subject} is not in the trash${id === undefined ? "" : ` with the ID ${id}`}: it may have expired, or been purged or undeleted.${down} To see what is there: wherry undelete --list`,
    );
  }
  if (matches.length === 1) return first;
  const lines = matches.map((each) => `--id ${each.id}  ${each.reason} ${humanDuration(nowMs - each.deletedAtMs)} ago`);
  throw new Error(`${subject} is in the trash ${matches.length} times. Choose one:\n  ${lines.join("\n  ")}`);
}

async function contentsOf({ client }: UndeleteContext, { kept, entries }: Deletion, { kind, name }: UndeleteRequest) {
  if (kept === undefined) {
    const objects = entries.map((entry) => ({ plural: "persistentvolumeclaims", object: { ...claimFor(entry) } }));
    return { objects, volumes: entries.map(({ volume }) => volume) };
  }
  const { objects, volumes } = await readKept(client, kept);
  const isWanted = (each: KeptObject) =>
    kind === "namespace" || (isClaim(each) && metadataOf(each.object).name === name);
  // Sound: the volumes came from the API.
  return { objects: objects.filter(isWanted), volumes: volumes as unknown as Volume[] };
}

/** Data leaves the list when it leaves the trash. This record keeps it listed until its claim is bound. */
function keepForRepetition({ client }: UndeleteContext, deletion: Deletion, objects: KeptObject[]): Promise<void> {
  const { id, kind, namespace, name, deletedAtMs, expiresAtMs } = deletion;
  const claims = claimsIn(objects).map(({ spec }) => ({ name, uid: id, volumeName: spec.volumeName ?? "" }));
  const times = { deletedAtMs, retentionMs: expiresAtMs - deletedAtMs };
  const about = { id, kind, namespace, name, ...times, objectCount: 1, claims, omitted: [] };
  return saveKept(client, about, packContents({ objects, volumes: [] })).catch((error: unknown) => {
    // A policy that denies the record does not stop the undelete.
    if (!(error instanceof StatusError && error.code < 500)) throw error;
  });
}

async function planClaims(
  context: UndeleteContext,
  { namespace, entries }: Deletion,
  objects: readonly KeptObject[],
  oldVolumes: readonly Volume[],
): Promise<{ readonly claims: readonly PlannedClaim[]; readonly trash: TrashContents }> {
  const { client } = context;
  let claims: PlannedClaim[] = [];
  let trash: TrashContents = { deletions: [], retentionMs: new Map(), unreachable: new Map() };
  await waitWhile(context, async () => {
    const currentClaims = await client.listAll(persistentVolumeClaimKind, { namespace });
    // Volumes are read first: the data of a volume that is gone by then is already in the trash.
    const volumes = await client.listAll(persistentVolumeKind);
    trash = await listDeletions(context);
    const inTrash = trash.deletions.flatMap((each) => each.entries);
    claims = claimsIn(objects)
      .filter(({ spec }) => spec.volumeName)
      .map((claim) => {
        const hasName = ({ metadata }: Volume) => metadata.name === claim.spec.volumeName;
        const state = {
          claim,
          oldVolume: oldVolumes.find(hasName),
          entry: inTrash.find(({ id, reason, volume }) =>
            reason === "deleted" ? hasName(volume) : entries.some((each) => each.id === id),
          ),
          current: currentClaims.items.find(({ metadata }) => metadata.name === claim.metadata.name),
          present: volumes.items.find(hasName),
        };
        return { ...state, plan: planData(state, trash) };
      });
    const [reason] = claims.flatMap(({ claim, plan }) =>
      plan.action === "wait" ? [`claim ${claim.metadata.name}: ${plan.why}`] : [],
    );
    return reason;
  });
  return { claims, trash };
}

async function podsUsing({ client }: UndeleteContext, { claim: { metadata } }: PlannedClaim) {
  const { items } = await client.listAll(podKind, { namespace: metadata.namespace });
  return items.filter(
    ({ spec, status }) =>
      status.phase !== "Succeeded" &&
      status.phase !== "Failed" &&
      spec.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === metadata.name),
  );
}

/** Rejects unless the claim that has the name now can be deleted without losing anything. */
async function checkReplaceable(
  context: UndeleteContext,
  conflict: PlannedClaim,
  { replace }: UndeleteRequest,
  trash: TrashContents,
): Promise<void> {
  const { current, plan } = conflict;
  if (current === undefined || !("volume" in plan)) return;
  const reject = (why: string) =>
    new Error(`nothing was undeleted: the claim ${current.metadata.name} exists again, ${why}`);
  if (!replace && current.spec.volumeName)
    throw reject(
      "with another volume. To restart its pods on the old data and move its data to the trash, add --replace",
    );
  if (!fits(current, plan.volume))
    throw reject("and requests a size or mode that the old volume does not have. Delete it and its workload first");
  if (!current.spec.volumeName) return;
  const bare = (await podsUsing(context, conflict)).find(({ metadata }) => !metadata.ownerReferences?.length);
  if (bare !== undefined)
    throw reject(`and the pod ${bare.metadata.name} would not be re-created. Delete that pod first`);
  const name = current.spec.volumeName;
  const volume = await orUndefined(context.client.get(persistentVolumeKind, { name }));
  if (volume === undefined || volume.spec.persistentVolumeReclaimPolicy !== "Delete") return;
  if ((trash.retentionMs.get(nodeOf(volume) ?? "") ?? 0) === 0)
    throw reject(
      `and its volume ${name} might not go to a trash. Set its reclaim policy to Retain, or delete the claim`,
    );
}

/** Leaves a volume that holds the data and is reserved for the claim's name. */
async function restoreVolume(context: UndeleteContext, { claim, current, plan }: PlannedClaim): Promise<void> {
  if (!("volume" in plan)) return;
  const { client, caller } = context;
  const name = claim.spec.volumeName ?? "";
  // The volume comes before its data, so that data outside the trash always has one. No pod starts on a missing path.
  if (plan.action === "recover") await client.create(persistentVolumeKind, plan.volume);
  else if (current === undefined || plan.volume.spec.claimRef?.uid !== current.metadata.uid) {
    const { namespace, name: claimName } = claim.metadata;
    const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name: claimName, uid: null };
    const metadata = { resourceVersion: plan.volume.metadata.resourceVersion };
    if (plan.volume.spec.claimRef === undefined || plan.volume.spec.claimRef.uid)
      await client.patch(persistentVolumeKind, { name }, mergePatch, { metadata, spec: { claimRef } });
  }
  if (plan.recovery === undefined) return;
  const { nodeName, id, path } = plan.recovery;
  try {
    await caller.call(nodeName, recoverFromTrash, { id, path });
  } catch (error) {
    if (error instanceof StatusError && error.code === 410) await client.delete(persistentVolumeKind, { name });
    const failure = `cannot take the data of claim ${claim.metadata.name} out of the trash of node ${nodeName}`;
    throw new Error(`${failure}: ${describeError(error)}. Run this command again to continue`);
  }
  const patch = { metadata: { annotations: { [recoveryAnnotation]: null } } };
  await client.patch(persistentVolumeKind, { name }, mergePatch, patch);
}

async function removeCurrentClaim(context: UndeleteContext, conflict: PlannedClaim): Promise<void> {
  const { client } = context;
  const { claim, current } = conflict;
  if (current === undefined) return;
  const { name, uid } = current.metadata;
  // Once the binder has seen the reservation, it gives this volume to a claim that a StatefulSet creates first.
  await mustEnd(context, async () => {
    const { metadata, status } = await client.get(persistentVolumeKind, { name: claim.spec.volumeName ?? "" });
    return status.phase === "Available" || status.phase === "Bound" ? undefined : `${metadata.name} is not available`;
  });
  // A claim that had no volume binds to the reserved one by itself.
  if (!current.spec.volumeName) return;
  await orUndefined(client.delete(persistentVolumeClaimKind, current.metadata, { preconditions: { uid } }));
  await mustEnd(context, async () => {
    const pods = await podsUsing(context, conflict);
    const latest = await orUndefined(client.get(persistentVolumeClaimKind, current.metadata));
    if (latest?.metadata.uid !== uid) return undefined;
    for (const { metadata, spec } of pods)
      if (spec.nodeName && metadata.deletionTimestamp === undefined)
        await orUndefined(client.delete(podKind, metadata));
    return `the pods that use the claim ${name} are still stopping`;
  });
  await context.print(
    `persistentvolumeclaims/${name} deleted; the data of its volume ${current.spec.volumeName} is kept`,
  );
}

/** A claim that names its volume is never provisioned, and stays Pending if that volume is missing. */
function withVolume({ plural, object }: KeptObject, { claim }: PlannedClaim): KeptObject {
  const { boundByController } = volumeAnnotations;
  const metadata = metadataOf(object);
  const chosen = claim.metadata.annotations?.[boundByController];
  const annotations = { ...metadata.annotations, ...(chosen === undefined ? {} : { [boundByController]: chosen }) };
  const spec = { ...(isRecord(object.spec) ? object.spec : {}), volumeName: claim.spec.volumeName };
  return { plural, object: { ...object, metadata: { ...metadata, annotations }, spec } };
}

async function awaitBinding(context: UndeleteContext, { claim: { metadata, spec } }: PlannedClaim): Promise<void> {
  await mustEnd(context, async () => {
    const claim = await context.client.get(persistentVolumeClaimKind, metadata);
    if (claim.spec.volumeName && claim.spec.volumeName !== spec.volumeName)
      throw new Error(
        `the claim ${metadata.name} was created with another volume meanwhile. Its old data is in the volume ${spec.volumeName}: run this command again with --replace`,
      );
    return claim.status.phase === "Bound" ? undefined : `the claim ${metadata.name} is not bound yet`;
  });
  await context.print(`persistentvolumeclaims/${metadata.name} is bound to its data in ${spec.volumeName}`);
}

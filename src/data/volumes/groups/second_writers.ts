/** Prevents a restored workload from writing to data that another workload has taken over in the meantime. */
import type { Client } from "../../../client/client.ts";
import { hostPathItems, writableMounts } from "../../../cluster/inventory/host_path_items.ts";
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import { dumpAnnotation } from "../../../cluster/inventory/item.ts";
import { type Workload, workloadOfPod, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { repositoryOf } from "../../../node/images/pull_secrets.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { readInventoryInput } from "./read_inventory.ts";

/** The workloads that a restore or an undelete would re-create. */
export interface WorkloadsToRestore {
  readonly namespace: string;
  /**
   * The namespace's objects, as saved in the backup or in the trash (where Wherry keeps deleted objects for `wherry
   * undelete`).
   */
  readonly savedObjects: InventoryInput;
  /** Whether `other`, a workload in another namespace, was already writing to the data when the objects were saved. */
  wasAlreadyWriting(other: Writer, live: InventoryInput): boolean;
}

/** A workload, paired with one PVC or host path that it writes to. */
export interface Writer {
  readonly workload: Workload;
  /** The storage that the workload writes to: either a description such as "the claim shop/data", or a host path. */
  readonly storage: string;
  /** The node that has the host path, if it is known. */
  readonly node?: string | undefined;
  /** True if the data is a host path that is excluded from backups. */
  readonly isExcludedFromBackups?: boolean | undefined;
}

/**
 * Whether the workload may write to its volumes. An idle workload, such as a scaled-down Deployment, has no pod and
 * does not count. CronJobs are an exception, because they are idle between runs. If a CronJob was idle when the objects
 * were saved, its next run must not be mistaken for a new writer.
 */
function mayWrite({ name, pod, isIdle }: Workload): boolean {
  return (!isIdle || name.startsWith("cronjob/")) && pod?.metadata.deletionTimestamp === undefined;
}

function writtenClaims({ spec: { volumes = [], containers } }: Workload): string[] {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts).filter(({ readOnly }) => !readOnly);
  return volumes.flatMap(({ name, persistentVolumeClaim: source }) =>
    source?.claimName && !source.readOnly && mounts.some((mount) => mount.name === name) ? [source.claimName] : [],
  );
}

/**
 * The workloads that write to each claim or host path. System paths and ReadWriteMany claims are left out, because they
 * are meant to be shared.
 */
export function writersIn(input: InventoryInput): Writer[] {
  const activeWorkloads = workloadsOf(input).filter(mayWrite);
  const sharedClaims = (input.claims ?? []).filter(({ spec }) => spec.accessModes?.includes("ReadWriteMany"));
  const claimWriters = activeWorkloads.flatMap((workload) =>
    writtenClaims(workload)
      .filter(
        (name) =>
          !sharedClaims.some(({ metadata }) => metadata.name === name && metadata.namespace === workload.namespace),
      )
      .map((name) => ({ workload, storage: `the claim ${workload.namespace}/${name}` })),
  );
  const hostPathWriters = hostPathItems(activeWorkloads, input.namespaces ?? [])
    .filter(({ coverage }) => coverage.action !== "system")
    .flatMap(({ workloads, path: hostPath = "", node, coverage: { action } }) =>
      workloads.map((workload) => ({
        workload,
        storage: hostPath,
        node,
        isExcludedFromBackups: action !== "save" && action !== "invalid",
      })),
    );
  return [...claimWriters, ...hostPathWriters];
}

/** Returns the images, without tags, of the workload's containers that write to the host path. */
function imagesOf({ workload, storage }: Writer): string[] {
  const names = writableMounts(workload).flatMap(({ path, names }) => (path === storage ? names : []));
  return workload.spec.containers
    .filter(({ volumeMounts = [] }) => volumeMounts.some(({ name, readOnly }) => !readOnly && names.includes(name)))
    .map(({ image = "" }) => repositoryOf(image));
}

const overlaps = (a: string, b: string): boolean =>
  a === b || (a.startsWith("/") && b.startsWith("/") && (isWithin(a, b) || isWithin(b, a)));

/**
 * Whether two writers would corrupt each other's data.
 *
 * A path that is excluded from backups is often a media library that different apps share safely. For such a path, the
 * writers conflict only if they run the same image, or if either writer looks like a database (it has a dump command).
 */
function areInConflict(a: Writer, b: Writer): boolean {
  if (!overlaps(a.storage, b.storage) || (a.node && b.node && a.node !== b.node)) return false;
  if (!(a.isExcludedFromBackups || b.isExcludedFromBackups)) return true;
  return (
    [a, b].some(({ workload }) => dumpAnnotation in workload.annotations) ||
    imagesOf(a).some((image) => imagesOf(b).includes(image))
  );
}

export const isSameWriter = (a: Writer, b: Writer): boolean =>
  a.workload.namespace === b.workload.namespace && a.workload.name === b.workload.name && a.storage === b.storage;

/** Returns an error message if re-creating the missing workloads would give some data a second writer. */
export async function secondWriterProblem(client: Client, toRestore: WorkloadsToRestore): Promise<string | undefined> {
  const { namespace, savedObjects } = toRestore;
  const savedWriters = writersIn(savedObjects);
  if (savedWriters.length === 0) return undefined;
  const hasPaths = savedWriters.some(({ storage }) => storage.startsWith("/"));
  const live: InventoryInput = await readInventoryInput(client, hasPaths ? undefined : namespace).catch(
    (error: unknown) => {
      // Skip the check if the read is forbidden. A user with access to only one namespace may restore that namespace,
      // but cannot list PersistentVolumes.
      if (error instanceof StatusError && error.code === 403) return {};
      throw error;
    },
  );
  // Finished Jobs and pods count as existing, because the restore does not create them again.
  const existing = [...workloadsOf(live), ...(live.pods ?? []).map(workloadOfPod)].filter(
    (workload) => workload.namespace === namespace,
  );
  const liveWriters = writersIn(live).filter(({ workload }) => !workload.isIdle);
  const isNewWriter = (other: Writer) =>
    other.workload.namespace === namespace
      ? !savedWriters.some((each) => isSameWriter(each, other))
      : !toRestore.wasAlreadyWriting(other, live);
  for (const writer of savedWriters) {
    const { workload, storage } = writer;
    if (workload.isIdle || existing.some(({ name }) => name === workload.name)) continue;
    const other = liveWriters.find((each) => areInConflict(writer, each) && isNewWriter(each));
    if (other === undefined) continue;
    const viaText = other.storage === storage ? "" : ` through ${other.storage}`;
    return `${workload.name} would start and write to ${storage}, which ${other.workload.name} of namespace ${other.workload.namespace} now uses${viaText}. Stop that workload first. If both may write there, add --allow-second-writer`;
  }
  return undefined;
}

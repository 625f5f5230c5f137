/**
 * Computes the deployment record (the stored list of a deployment's objects) for a partly executed plan. Does no I/O.
 */
import { keyOf } from "../../model/objects/manifest.ts";
import type { DeploymentRecord, RecordedObject } from "../../model/record/record.ts";

export interface Progress {
  /** The UID of each object that was applied, by its key. */
  readonly applied: ReadonlyMap<string, string | undefined>;
  readonly deleted: ReadonlySet<string>;
  /** The keys of the objects whose step has failed, or has not run. */
  readonly pending: ReadonlySet<string>;
}

/**
 * Returns the record to store for the progress so far. A plan has steps, each of which applies or deletes an object.
 * The result is the `planned` record, with these corrections:
 * - An object that is only in `before` stays in the record while its step is pending.
 * - An entry in `services` keeps its value from `before` until the step for that service's workload has succeeded.
 * - An object that has not been created yet has no UID.
 */
export function recordForProgress(
  before: DeploymentRecord | undefined,
  planned: DeploymentRecord | undefined,
  { applied, deleted, pending }: Progress,
): DeploymentRecord | undefined {
  const base = planned ?? (pending.size > 0 ? before : undefined);
  if (base === undefined) return undefined;
  const objects = new Map<string, RecordedObject>();
  for (const entry of planned?.objects ?? []) {
    const key = keyOf(entry);
    const uid = applied.has(key) || deleted.has(key) ? applied.get(key) : entry.uid;
    objects.set(key, { ...entry, uid });
  }
  for (const entry of before?.objects ?? [])
    if (pending.has(keyOf(entry)) && !objects.has(keyOf(entry))) objects.set(keyOf(entry), entry);
  const pendingWorkloads = [...objects.values()].filter(
    (entry) => pending.has(keyOf(entry)) && isWorkloadKind(entry.kind),
  );
  const pendingServices = (before?.services ?? []).filter(({ workload }) =>
    pendingWorkloads.some(({ name }) => name === workload),
  );
  const keepsOldEntry = ({ name, workload }: (typeof pendingServices)[number]) =>
    pendingServices.some((entry) => entry.name === name && (base.id.type === "compose" || entry.workload === workload));
  const services = [...(planned?.services ?? []).filter((entry) => !keepsOldEntry(entry)), ...pendingServices];
  return { ...base, objects: [...objects.values()], services };
}

const isWorkloadKind = (kind: string) => /^(Deployment|DaemonSet|StatefulSet|Job|CronJob|Pod)$/.test(kind);

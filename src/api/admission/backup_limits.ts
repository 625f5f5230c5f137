/** Keeps an invited user from changing what an app's backups hold. See cluster/access/DESIGN.md. */

import { backupsOf, claimLosses, continuousLoss, workloadLosses } from "../../cluster/inventory/backup_settings.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import { fieldOf } from "../../lib/record.ts";
import { backupLimitCause, limitsOf, limitsPolicy, type WorkloadBackups } from "../../wherry_api/access/limits.ts";
import { limitsPolicyName } from "../../wherry_api/access/names.ts";
import { collectionPrefix, objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionRequest, admissionForbidden } from "./admission.ts";

const controllers = [
  ...["deployments", "statefulsets", "daemonsets"].map((plural) => ({ group: "apps", plural })),
  ...["jobs", "cronjobs"].map((plural) => ({ group: "batch", plural })),
];
const maxPastBytes = 100_000;

const isController = ({ kind }: AdmissionRequest) =>
  controllers.some(({ group, plural }) => group === kind.group && plural === kind.plural);

/** A Compose service stays the same if its `restart` gives it another kind. */
const isSameWorkload = (one: WorkloadBackups, other: WorkloadBackups) =>
  one.name === other.name && (one.kind === other.kind || one.project !== undefined);

const policyKey = ({ namespace }: AdmissionRequest) => objectKey(networkPolicyKind, namespace, limitsPolicyName);

/** Reads from the store, because a cache may lack the deletion that preceded this request. */
async function readApp(storage: ObjectStorage, request: AdmissionRequest) {
  const list = async (resource: { group: string; plural: string }) =>
    (await storage.list(collectionPrefix(resource, request.namespace))).entries.map(({ object }) => object);
  const claims = await list({ group: "", plural: "persistentvolumeclaims" });
  const read = (object: unknown) =>
    backupsOf(object, (name) => claims.find(({ metadata }) => metadata.name === name)?.metadata.uid);
  const policy = await storage.get(policyKey(request));
  const limits = limitsOf(request.namespace ?? "", policy?.object);
  // Settings end with the volumes that they were for.
  const exists = ({ id }: { id: string }) => id.startsWith("/") || claims.some(({ metadata }) => metadata.uid === id);
  const past = (limits.past ?? []).filter(({ data }) => data.length === 0 || data.some(exists));
  return { list, read, policy, limits, past };
}

/** Throws if the write changes how existing data is backed up. */
export async function requireSameBackups(storage: ObjectStorage, request: AdmissionRequest): Promise<void> {
  const losses = await lossesOf(storage, request);
  if (losses.length === 0) return;
  const reason = `the role deploy cannot change what is backed up, so you cannot ${losses.join(", or ")}. Keep the present setting, or ask the app's owner to make this change`;
  throw admissionForbidden(request, reason, [{ reason: backupLimitCause, message: reason }]);
}

async function lossesOf(storage: ObjectStorage, request: AdmissionRequest): Promise<string[]> {
  const { kind, object, old, name } = request;
  if (kind.plural === "persistentvolumeclaims") return claimLosses(object, old);
  const turnsOff = kind.plural === "secrets" && isSavedAsOff(object) && !isSavedAsOff(old);
  if (!turnsOff && !isController(request) && !/^(pods|replicasets)$/.test(kind.plural)) return [];
  const { list, read, past } = await readApp(storage, request);
  const next = read(object);
  const before = read(old);
  if (!turnsOff && equalJson(next, before)) return [];
  const live = (await Promise.all(controllers.map(list))).flat().flatMap((one) => read(one) ?? []);
  // A workload that exists outranks what it once had.
  const isLive = (one: WorkloadBackups) => live.some((other) => isSameWorkload(one, other));
  const left = past.map((one) => (isLive(one) ? { ...one, isContinuous: false } : one));
  if (next === undefined)
    return [...live, ...left].flatMap((one) =>
      one.isContinuous && name === `wherry-settings-${one.project}` ? continuousLoss(one.name) : [],
    );
  const pods = (await list({ group: "", plural: "pods" })).flatMap((one) => read(one) ?? []);
  const namesake = isController(request) ? [...live, ...past].find((one) => isSameWorkload(one, next)) : undefined;
  // Runs, schedules and the copy of a major upgrade mount a database's volume too, but do not replace it.
  const isService = isController(request) && (kind.group === "apps" || (kind.plural === "jobs" && !!next.project));
  const removed = namesake === undefined ? past.filter((one) => !isLive(one)) : [];
  const predecessors = isService && !isLive(next) ? [...live, ...removed].filter(({ kind }) => kind === next.kind) : [];
  return workloadLosses(next, before ?? namesake, { others: [...live, ...pods], past: left, isService, predecessors });
}

/** The next deploy would apply the app's saved settings, even an admin's. */
function isSavedAsOff(secret: unknown): boolean {
  const text = Buffer.from(String(fieldOf(secret, "data", "settings.json") ?? ""), "base64").toString();
  return fieldOf(tryParseJson(text), "continuousBackup") === "off";
}

/**
 * Notes the settings of a workload that is deleted or loses a host path, for every writer. Otherwise, removing it and
 * deploying it again would drop them. The note does no harm if the write then fails.
 */
export async function rememberBackups(storage: ObjectStorage, request: AdmissionRequest): Promise<void> {
  const { object, old, dryRun } = request;
  const isScheduledRun = old?.metadata.ownerReferences?.some(({ kind }) => kind === "CronJob") && old.kind === "Job";
  if (old === undefined || dryRun || isScheduledRun || !isController(request)) return;
  const pathsOf = (one: unknown) => backupsOf(one, () => undefined)?.paths ?? [];
  const isKept = ({ path }: { path: string }) => pathsOf(object).some((one) => one.path === path);
  if (object !== undefined && pathsOf(old).every(isKept)) return;
  for (let attempt = 0; attempt < 20; attempt++) {
    const { read, policy, limits, past } = await readApp(storage, request);
    const last = read(old);
    if (policy === undefined || last === undefined) return;
    const earlier = past.find((one) => isSameWorkload(one, last));
    const unmounted = earlier?.paths.filter(({ path }) => !last.paths.some((one) => one.path === path)) ?? [];
    const paths = [...last.paths, ...unmounted];
    const hasSettings = last.isContinuous || paths.length + last.data.length + Object.keys(last.commands).length > 0;
    if (!hasSettings && earlier === undefined) return;
    const kept: WorkloadBackups[] = [
      ...(hasSettings ? [{ ...last, paths }] : []),
      ...past.filter((one) => one !== earlier),
    ];
    while (JSON.stringify(kept).length > maxPastBytes) kept.pop();
    const { metadata } = policy.object;
    const annotations = { ...metadata.annotations, ...limitsPolicy({ ...limits, past: kept }).metadata?.annotations };
    if (equalJson(annotations, metadata.annotations)) return;
    const put = mutableCopy(policy.object);
    put.metadata.annotations = annotations;
    if ((await storage.commit({ key: policy.key, expectedModRevision: policy.modRevision, put })).isCommitted) return;
  }
  throw admissionForbidden(request, "the app's limits keep changing. Try again");
}

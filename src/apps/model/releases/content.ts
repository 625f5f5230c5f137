/**
 * Reads and writes the Secret that holds the objects and the log of a release (one stored deploy of an app). The
 * content is untrusted, because any user with the namespace's `edit` role can write the Secret.
 */

import { gunzipSync, gzipSync } from "node:zlib";
import * as z from "zod/mini";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readAnyList } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { resourceQuotaKind } from "../../../kinds/core/resource_quota.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { integerValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";
import { ServiceDescription } from "../../../wherry_api/deploy/service_description.ts";
import { objectName } from "../../compose/project/names.ts";
import { Mount } from "../../compose/service/mounts.ts";
import { deleteObject } from "../api/objects.ts";
import { limits } from "../objects/input_limits.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound, listRecords, recordName, recordPath } from "../record/store.ts";
import { readReleases, updateReleases } from "./ledger.ts";
import { appliedReleases } from "./release.ts";
import { type ContainerLog, packLogs, unpackLogs } from "./saved_logs.ts";

/** The label on a release's Secret. Its value is the app's name. */
export const releaseLabel = "wherry.io/release-of";
const contentKey = "content.json.gz";
const logKey = "log";
const buildLogKey = "build.log.gz";
const pendingKey = "pending.json";
const containersKey = "containers.json.gz";
const catalogsKey = "catalogs.json.gz";
const maxSecretBytes = 1024 * 1024;
/** The maximum size of the compressed content. It leaves room for the log within a Secret's limit of 1 MiB. */
const maxStoredBytes = 1_000_000;
const maxBuildLogBytes = 100_000;
const maxExpandedBytes = 2 * limits.objectBytes;

const StoredObject = z.looseObject({
  apiVersion: z.string(),
  kind: z.string(),
  metadata: z.looseObject({ name: z.string(), namespace: z.optional(z.string()) }),
});

const StoredService = z.object({
  name: z.string(),
  workload: z.string(),
  description: z.optional(ServiceDescription),
  mounts: z.array(Mount),
  // Whether each environment variable that the service uses has a non-empty value.
  variables: z.record(z.string(), z.boolean()),
  fromEnvFiles: z.optional(z.array(z.string())),
  imageVolumes: z.optional(z.array(z.string())),
  updateOrder: z.optional(z.string()),
  isDockerfileService: z.optional(z.boolean()),
});

const ReleaseContent = z.object({
  version: z.literal(1),
  /** The objects have no namespace, because a namespace can be restored under another name. */
  objects: z.array(StoredObject).check(z.maxLength(4 * limits.objects)),
  /** The Compose services. */
  services: z.array(StoredService),
  // The names of all Compose services, including those in inactive profiles.
  declared: z.array(z.string()),
  /**
   * The objects that were deployed but left out of `objects`. A release stores only objects that the namespace's `edit`
   * role can write (see scope.ts).
   */
  omitted: z.array(z.object({ title: z.string(), isWorkload: z.boolean() })),
  /** The files and settings (see settings/definition.ts). Null if not stored; absent before 0.3.0. */
  definition: z.optional(z.unknown()),
  /** The console's request, which versions before 0.3.0 stored instead of `definition`. */
  request: z.optional(z.unknown()),
});
export type ReleaseContent = z.infer<typeof ReleaseContent>;

export const releaseSecretName = (id: DeploymentId, number: number) => `${recordName(id)}.release-${number}`;
const pathOf = (id: DeploymentId, number: number) =>
  resourcePath(secretKind, id.namespace, releaseSecretName(id, number));
const decodeSecretValue = (secret: unknown, key: string) =>
  Buffer.from(String(fieldOf(secret, "data", key) ?? ""), "base64");

export interface ReleaseLogs {
  readonly log: string;
  readonly buildLog?: string | undefined;
  /** Added to those that the release has already. */
  readonly containerLogs?: readonly ContainerLog[];
  /** The settings of a deploy whose build failed. */
  readonly pendingSettings?: object | undefined;
}

function compressContent(content: ReleaseContent): Buffer | undefined {
  const json = Buffer.from(JSON.stringify(content));
  const compressed = json.length <= maxExpandedBytes ? gzipSync(json) : undefined;
  return compressed !== undefined && compressed.length <= maxStoredBytes ? compressed : undefined;
}

export const fitsInRelease = (content: ReleaseContent): boolean => compressContent(content) !== undefined;

/** Compresses the build log. If the log exceeds `maxBytes`, only its end is kept, because errors come last. */
function compressBuildLog(buildLog: string, maxBytes: number): string {
  const bytes = Buffer.from(buildLog);
  if (bytes.length <= maxBytes) return gzipSync(bytes).toString("base64");
  const completeLines = bytes
    .subarray(bytes.length - maxBytes)
    .toString()
    .replace(/^[^\n]*\n/, "");
  return gzipSync(`(earlier lines were not stored)\n${completeLines}`).toString("base64");
}

/** Stores the logs, and the content unless it is undefined or too large. Returns whether the content was stored. */
export async function writeContent(
  api: RestClient,
  id: DeploymentId,
  number: number,
  content: ReleaseContent | undefined,
  { log, buildLog, pendingSettings, containerLogs = [] }: ReleaseLogs,
): Promise<boolean> {
  const compressed = content && compressContent(content);
  const buildLogLimitBytes = Math.min(maxBuildLogBytes, maxStoredBytes - (compressed?.length ?? 0));
  const data = {
    [logKey]: Buffer.from(log).toString("base64"),
    ...(buildLog ? { [buildLogKey]: compressBuildLog(buildLog, buildLogLimitBytes) } : {}),
    ...(pendingSettings && { [pendingKey]: Buffer.from(JSON.stringify(pendingSettings)).toString("base64") }),
    ...(compressed ? { [contentKey]: compressed.toString("base64") } : {}),
  };
  await retryOnConflict(() => writeSecret(api, id, number, { content, data, containerLogs }));
  return compressed !== undefined;
}

/** A trial can fail before its deploy has stored the content, so either may create the Secret. */
export const addContainerLogs = (api: RestClient, id: DeploymentId, number: number, logs: readonly ContainerLog[]) =>
  retryOnConflict(() => writeSecret(api, id, number, { containerLogs: logs }));

interface SecretChange {
  readonly content?: ReleaseContent | undefined;
  /** Replaces everything but the containers' logs and the catalogs. */
  readonly data?: object;
  readonly containerLogs: readonly ContainerLog[];
}

async function writeSecret(api: RestClient, id: DeploymentId, number: number, change: SecretChange): Promise<void> {
  const name = releaseSecretName(id, number);
  const existingSecret = await findObject(api, pathOf(id, number));
  if (existingSecret !== undefined && existingSecret.metadata?.labels?.[releaseLabel] === undefined)
    throw new Error(`the Secret ${name} exists and is used for something else`);
  if (existingSecret === undefined) await freeSecretQuota(api, id, change.content);
  // Make the app's record (a ConfigMap) the owner of the Secret. The garbage collector then deletes the Secret with the
  // record.
  const uid = (await findObject(api, recordPath(id)))?.metadata?.uid;
  if (uid === undefined) throw new Error("the app was removed in the meantime");
  const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: recordName(id), uid }];
  const catalogs = fieldOf(existingSecret, "data", catalogsKey);
  const keptData = typeof catalogs === "string" ? { [catalogsKey]: catalogs } : {};
  const otherData = Object.assign(keptData, change.data ?? existingSecret?.data, { [containersKey]: "" });
  const usedBytes = Object.values(otherData).reduce((sum, value) => sum + Buffer.byteLength(value, "base64"), 0);
  const logs = [...unpackLogs(decodeSecretValue(existingSecret, containersKey)), ...change.containerLogs];
  const body = {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name, labels: { [releaseLabel]: objectName(id.name) }, ...existingSecret?.metadata, ownerReferences },
    data: { ...otherData, [containersKey]: packLogs(logs, maxSecretBytes - usedBytes) },
  };
  await api.json(
    existingSecret === undefined
      ? { method: "POST", path: resourcePath(secretKind, id.namespace), body }
      : { method: "PUT", path: pathOf(id, number), body },
  );
}

/**
 * Deletes old release Secrets if the namespace is near its quota of Secrets, because a full quota would block later
 * deploys. If the app has N Secrets, the quota must have room for N + 1 more after the new release is stored. Throws if
 * not enough Secrets can be deleted.
 *
 * The Secrets of failed builds are deleted first, then those of applied releases. If the new release is a failed build
 * (`content` is undefined), the Secrets of applied releases are kept.
 */
async function freeSecretQuota(api: RestClient, id: DeploymentId, content: ReleaseContent | undefined): Promise<void> {
  const quotas = await readAnyList(api, resourceQuotaKind, id.namespace, {}).catch(ignoreForbiddenOrNotFound);
  const hardLimits = (quotas?.items ?? []).flatMap((quota) =>
    ["secrets", "count/secrets"].flatMap((key) => fieldOf(quota, "spec", "hard", key) ?? []),
  );
  if (hardLimits.length === 0) return;
  // Count the Secrets, because a quota's status lags behind deletions.
  const { items } = await readAnyList(api, secretKind, id.namespace, {});
  const releaseSecrets = items.filter(({ metadata }) => metadata?.labels?.[releaseLabel] !== undefined);
  const appSecrets =
    content?.objects.filter(({ kind }) => kind === "Secret") ?? items.filter((one) => !releaseSecrets.includes(one));
  const headroom = appSecrets.length + 1;
  const excess =
    items.length + 1 + headroom - Math.min(...hardLimits.map((limit) => integerValue(parseQuantity(String(limit)))));
  if (excess <= 0) return;
  const releases = (await readReleases(api, id)).toReversed();
  const deletionCandidates = [
    ...releases.filter((one) => one.isFailedBuild),
    ...(content ? appliedReleases(releases) : []),
  ].flatMap(({ number }) => releaseSecrets.filter(({ metadata }) => metadata?.name === releaseSecretName(id, number)));
  for (const { metadata: { name = "", uid } = {} } of deletionCandidates.slice(0, excess))
    await deleteObject(api, { kind: secretKind, namespace: id.namespace, name }, { uid });
  if (excess > deletionCandidates.length) throw new Error("the namespace's quota of Secrets is nearly used up");
}

/** Returns undefined if the content is missing or damaged. */
export async function readContent(api: RestClient, id: DeploymentId, number: number) {
  return contentIn(await findObject(api, pathOf(id, number)));
}

export function contentIn(secret: unknown): ReleaseContent | undefined {
  try {
    const json = gunzipSync(decodeSecretValue(secret, contentKey), { maxOutputLength: maxExpandedBytes });
    return ReleaseContent.parse(JSON.parse(json.toString()));
  } catch {
    return undefined;
  }
}

/** Returns a release's Secret with `change` applied to its content. Any other object is returned as it is. */
export function withChangedContent<T extends object>(secret: T, change: (content: ReleaseContent) => unknown): T {
  if (fieldOf(secret, "metadata", "labels", releaseLabel) === undefined) return secret;
  try {
    const json = gunzipSync(decodeSecretValue(secret, contentKey), { maxOutputLength: maxExpandedBytes }).toString();
    const changed = JSON.stringify(change(JSON.parse(json)));
    if (changed === json) return secret;
    const data = Object.assign({}, fieldOf(secret, "data"), { [contentKey]: gzipSync(changed).toString("base64") });
    return { ...secret, data };
  } catch {
    return secret;
  }
}

export const writePendingSettings = (api: RestClient, id: DeploymentId, number: number, settings: object) =>
  retryOnConflict(async () => {
    const stored = fieldOf(await findObject(api, pathOf(id, number)), "data");
    const data = Object.assign({}, stored, { [pendingKey]: Buffer.from(JSON.stringify(settings)).toString("base64") });
    await writeSecret(api, id, number, { data, containerLogs: [] });
  });

/** Returns undefined if the settings are missing or damaged. */
export async function readPendingSettings(api: RestClient, id: DeploymentId, number: number): Promise<unknown> {
  const json = decodeSecretValue(await findObject(api, pathOf(id, number)), pendingKey).toString();
  return tryParseJson(json);
}

/** Adds the catalogs of the databases on which the release has last run. Throws if it has no Secret, or no room. */
export async function writeCatalogs(api: RestClient, id: DeploymentId, number: number, bytes: Buffer): Promise<void> {
  const body = { data: { [catalogsKey]: bytes.toString("base64") } };
  await api.json({ method: "PATCH", path: pathOf(id, number), contentType: "application/merge-patch+json", body });
}

/** Empty if the release has none. */
export async function readCatalogs(api: RestClient, id: DeploymentId, number: number): Promise<Buffer> {
  return decodeSecretValue(await findObject(api, pathOf(id, number)), catalogsKey);
}

export async function readLogs(api: RestClient, id: DeploymentId, number: number) {
  const secret = await findObject(api, pathOf(id, number));
  return {
    log: decodeSecretValue(secret, logKey).toString(),
    buildLog: buildLogIn(secret),
    containerLogs: unpackLogs(decodeSecretValue(secret, containersKey)),
  };
}

/** Returns "" if nothing was built, or if the log is missing or damaged. */
function buildLogIn(secret: unknown): string {
  try {
    return gunzipSync(decodeSecretValue(secret, buildLogKey), { maxOutputLength: 2 * maxBuildLogBytes }).toString();
  } catch {
    return "";
  }
}

/** Deletes the Secrets of releases that are no longer in the app's release list. */
export async function deleteUnlistedContent(api: RestClient, id: DeploymentId): Promise<void> {
  const labelSelector = `${releaseLabel}=${objectName(id.name)}`;
  // Read the Secrets before the release list. A concurrent deploy adds its release to the list before it writes the
  // Secret, so a new Secret is never mistaken for an unlisted one.
  const { items } = await readAnyList(api, secretKind, id.namespace, { labelSelector });
  const listed = (await readReleases(api, id)).map(({ number }) => releaseSecretName(id, number));
  for (const { metadata: { name = "", uid } = {} } of items)
    if (name.startsWith(`${recordName(id)}.release-`) && !listed.includes(name))
      await deleteObject(api, { kind: secretKind, namespace: id.namespace, name }, { uid }).catch(
        ignoreForbiddenOrNotFound,
      );
}

/** Deletes all releases of an app. Skips anything that the caller has no permission to delete. */
export async function deleteReleases(api: RestClient, id: DeploymentId): Promise<void> {
  await updateReleases(api, id, () => []).catch(ignoreForbiddenOrNotFound);
  await deleteUnlistedContent(api, id).catch(ignoreForbiddenOrNotFound);
}

/**
 * Deletes the releases of the plain manifests (as opposed to Compose projects) that a Git source deployed. Call this
 * when the source stops managing them. Nothing else would delete these releases, because plain manifests have no
 * command like `compose down`: users delete the objects one by one.
 */
export async function deleteSourceReleases(api: RestClient, source: string): Promise<void> {
  for (const { id, owner } of await listRecords(api))
    if (id.type === "manifests" && owner.type === "source" && owner.name === source) await deleteReleases(api, id);
}

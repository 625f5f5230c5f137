/** Applies (with kubectl-compatible client-side apply) and deletes individual objects. */

import { query, type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { isRecord } from "../../../lib/record.ts";
import { annotatedImages, templateOf } from "../../../wherry_api/deploy/exact_images.ts";
import { withExactImages } from "../objects/exact_images.ts";
import type { Manifest, Target } from "../objects/manifest.ts";
import { isComposeWorkloadKind } from "../objects/workloads.ts";
import { lastApplied, lastAppliedAnnotation, withLastApplied } from "../patch/last_applied.ts";
import { withLiveEnvSources } from "../patch/live_env_sources.ts";
import { withRemovedStringData } from "../patch/string_data.ts";
import { patchType, threeWayPatch } from "../patch/three_way_patch.ts";
import type { DeployContext } from "./context.ts";
import { waitForDeletion } from "./wait.ts";

/** How many times to try the patch if another client changes the object between the read and the patch. */
const maxPatchAttempts = 5;
const deletionTimeoutMs = 5 * 60_000;

export interface ApplyOptions {
  readonly dryRun?: "none" | "client" | "server";
  readonly manager?: string | undefined;
  readonly fieldValidation?: string;
  /**
   * A user may have switched an environment variable of the live object from `value` to `valueFrom`, or the reverse.
   * `kubectl apply` fails in that case. If this option is set, the variable is reset to its definition in the manifest
   * instead.
   */
  readonly resetsEnvSources?: boolean;
  /** Deletes a Secret key that was removed from the manifest's `stringData`. kubectl leaves such a key in place. */
  readonly prunesStringData?: boolean;
  /** Extra annotations. They are left out of the last applied configuration, so other applies do not remove them. */
  readonly annotations?: Readonly<Record<string, string>> | undefined;
  /** The current object, if the caller has just read it. This saves a GET request. */
  readonly live?: AnyObject | undefined;
  /** Receives the server's warnings. Setting it also suppresses the warning about a missing last-applied annotation. */
  readonly warn?: (text: string) => void;
}

export interface ApplyObjectResult {
  readonly object: AnyObject;
  /** The object before the apply. Undefined if the apply created it. */
  readonly before?: AnyObject;
  readonly operation: "created" | "configured" | "unchanged";
}

/** An error that wraps an API error with the step that failed, as kubectl does: `error when creating "file"`. */
export class ApplyFailed extends Error {
  /** The description of the step that failed. */
  readonly failedStep: string;

  constructor(failedStep: string, cause: unknown) {
    super(failedStep, { cause });
    this.failedStep = failedStep;
  }
}

export async function applyObject(
  context: DeployContext,
  manifest: Manifest,
  applyOptions: ApplyOptions = {},
): Promise<ApplyObjectResult> {
  const options = { ...applyOptions, manager: applyOptions.manager ?? context.manager };
  const { kind, name, namespace, object, source, exactImages } = manifest;
  const { dryRun = "none", warn } = options;
  if (name === "") throw new Error(`error when applying "${source}": cannot use generate name with apply`);
  const { api } = context;
  const modified = buildRequestBody(object, options);
  const path = resourcePath(kind, namespace, name);
  // A resourceVersion in the manifest is a precondition, which another attempt cannot meet either.
  const maxAttempts = object.metadata?.resourceVersion === undefined ? maxPatchAttempts : 1;
  return retryOnConflict<ApplyObjectResult>(async (attempt) => {
    const canUseLive = attempt === 1 && options.live?.apiVersion === kind.apiVersion;
    const before = canUseLive ? options.live : await findObject(api, path);
    if (before === undefined) {
      if (dryRun === "client") return { object: modified, operation: "created" };
      const created = await createObject(api, manifest, options).catch((cause: unknown) => {
        throw new ApplyFailed(`error when creating "${source}"`, cause);
      });
      return { object: created, operation: "created" };
    }
    const original = lastApplied(before);
    if (original === undefined && warn === undefined)
      await context.report({
        type: "progress",
        text: `Warning: resource ${kind.plural}/${name} is missing the ${lastAppliedAnnotation} annotation which is required by wherry apply. wherry apply should only be used on resources created declaratively by wherry apply or kubectl apply. The missing annotation will be patched automatically.`,
      });
    const base = options.resetsEnvSources ? withLiveEnvSources(original, before) : original;
    // The exact images are not in the last applied configuration, so that an apply without any keeps them.
    const from = withExactImages(base, exactImages && annotatedImages(templateOf(before)));
    const patch = threeWayPatch(from, withExactImages(modified, exactImages, before), before, kind.schema);
    const body = options.prunesStringData ? withRemovedStringData(patch, original, modified, before) : patch;
    if (body === undefined) return { object: before, before, operation: "unchanged" };
    if (dryRun === "client") return { object: before, before, operation: "configured" };
    const patched = await api.json({
      method: "PATCH",
      path,
      contentType: patchType(kind),
      body,
      ...writeOptions(options),
    });
    return { object: anyObject(patched), before, operation: "configured" };
  }, maxAttempts);
}

/** Creates the object with the last-applied annotation, so that it can be applied later. */
export async function createObject(
  api: RestClient,
  { kind, namespace, object, exactImages }: Manifest,
  options: ApplyOptions = {},
  /** Adds fields that stay out of the last applied configuration, so that later applies see no change in them. */
  complete = (body: AnyObject) => body,
): Promise<AnyObject> {
  const path = resourcePath(kind, namespace);
  return anyObject(
    await api.json({
      method: "POST",
      path,
      body: complete(withExactImages(buildRequestBody(object, options), exactImages)),
      ...writeOptions(options),
    }),
  );
}

function buildRequestBody(object: AnyObject, { annotations }: ApplyOptions): AnyObject {
  const applied = withLastApplied(object);
  const { metadata } = applied;
  return { ...applied, metadata: { ...metadata, annotations: { ...metadata?.annotations, ...annotations } } };
}

function writeOptions({
  dryRun,
  manager = "kubectl-client-side-apply",
  fieldValidation = "Strict",
  warn,
}: ApplyOptions) {
  return {
    query: query({ fieldManager: manager, fieldValidation, dryRun: dryRun === "server" ? "All" : undefined }),
    ...(warn === undefined ? {} : { warn }),
  };
}

export type Cascade = "background" | "foreground" | "orphan";
const propagationPolicies: Readonly<Record<Cascade, string>> = {
  background: "Background",
  foreground: "Foreground",
  orphan: "Orphan",
};

export interface DeleteOptions {
  /** The grace period in seconds. A negative value uses the object's own grace period. */
  readonly grace?: number;
  readonly cascade?: Cascade;
  readonly isDryRun?: boolean;
  /** Delete only the object with this UID. */
  readonly uid?: string | undefined;
}

/** Deletes the object. Returns its UID, or "" if the server did not report it. */
export async function deleteObject(
  api: RestClient,
  { kind, namespace, name }: Target,
  { grace = -1, cascade = "background", isDryRun = false, uid }: DeleteOptions = {},
): Promise<string> {
  const body = {
    propagationPolicy: propagationPolicies[cascade],
    ...(grace >= 0 ? { gracePeriodSeconds: grace } : {}),
    ...(uid === undefined ? {} : { preconditions: { uid } }),
  };
  const path = resourcePath(kind, namespace, name);
  const search = query({ dryRun: isDryRun ? "All" : undefined });
  const { details, metadata } = anyObject(await api.json({ method: "DELETE", path, query: search, body }));
  return String((isRecord(details) ? details.uid : metadata?.uid) ?? "");
}

/** Deletes the object, and waits until it is gone. For a workload, this includes its pods. */
export async function removeAndWait(context: DeployContext, target: Target): Promise<void> {
  const cascade = isComposeWorkloadKind(target.kind) ? "foreground" : "background";
  await waitForDeletion(context, target, await deleteObject(context.api, target, { cascade }), deletionTimeoutMs);
}

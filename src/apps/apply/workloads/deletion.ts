/**
 * Executes the `delete` and `release` steps of a deploy plan. A `release` step detaches a PVC from its owners so that
 * it is not deleted with them.
 */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { sleep } from "../../../env/clock.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { isConflict, isNotFound } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { waitForObject } from "../../model/api/wait.ts";
import type { LiveObject, Target } from "../../model/objects/manifest.ts";
import { isOwnedBy, podTemplateOf } from "../../model/objects/usage.ts";
import { flushLog } from "./flush.ts";
import { stopTimeoutMs } from "./writers.ts";

const pollMs = 250;
/** How many times to try removing a PVC's owner references if a controller keeps restoring them. */
const releaseAttempts = 8;

/**
 * Deletes the object, provided that its UID is unchanged, and waits until it is gone. For a workload, also waits until
 * its pods are gone.
 */
export async function deleteAndWait(context: DeployContext, target: LiveObject, graceSeconds?: number): Promise<void> {
  const { kind, namespace, name, object } = target;
  const uid = object.metadata?.uid;
  const hasPods = podTemplateOf(object) !== undefined;
  const cascade = hasPods && kind.kind !== "Pod" ? "foreground" : "background";
  await flushLog(context, target);
  try {
    await deleteObject(context.api, target, { cascade, uid });
  } catch (error) {
    if (isNotFound(error)) return;
    throw isConflict(error) ? new Error("it was created again in the meantime, so it was not deleted") : error;
  }
  const done = new AbortController();
  const gracePeriodLoop =
    hasPods && graceSeconds !== undefined && shortenPodGracePeriods(context, target, graceSeconds, done.signal);
  try {
    const isGone = (present: AnyObject | undefined) => present === undefined || present.metadata?.uid !== uid;
    if (await waitForObject(context, target, stopTimeoutMs(object), isGone)) return;
  } finally {
    done.abort();
    await gracePeriodLoop;
  }
  throw new Error(
    hasPods
      ? `its containers have not stopped, perhaps because their server is down${detailsHint(context, `wherry get pods -o wide -n ${namespace}`)}`
      : `it is still being deleted${detailsHint(context, `wherry describe ${kind.singular} ${name} -n ${namespace}`)}`,
  );
}

/**
 * Shortens the grace period of the workload's terminating pods, until `stopSignal` is aborted. Pods that are not
 * terminating yet are skipped: if such a pod were deleted, its controller would replace it.
 */
export async function shortenPodGracePeriods(
  context: DeployContext,
  workload: LiveObject,
  graceSeconds: number,
  stopSignal: AbortSignal,
) {
  const { api, clock } = context;
  const { namespace, object } = workload;
  // A grace period of 0 would remove the pod from the API while its containers still run.
  const grace = Math.max(1, graceSeconds);
  const shorten = async () => {
    for (const pod of (await readAnyList(api, podKind, namespace, {})).items) {
      const { name = "", uid, deletionGracePeriodSeconds: seconds } = pod.metadata ?? {};
      if ((isOwnedBy(pod, object) || uid === object.metadata?.uid) && Number(seconds ?? 0) > grace)
        await deleteObject(api, { kind: podKind, namespace, name }, { grace, uid });
    }
  };
  while (!stopSignal.aborted) {
    // Ignore errors, because the next iteration retries. A permission error is not expected, since the deploy's preview
    // has checked the permissions.
    await shorten().catch(() => undefined);
    await sleep(clock, pollMs, stopSignal);
  }
}

/** Removes the PVC's owner references to `owners`, so that the PVC survives their deletion. */
export async function releaseClaim(
  context: DeployContext,
  claim: Target,
  owners: readonly LiveObject[],
): Promise<void> {
  const { api, clock, signal } = context;
  const patch = ({ kind, namespace, name }: Target, body: unknown) => {
    const path = resourcePath(kind, namespace, name);
    return api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body });
  };
  const spec = { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Retain" } };
  const uids: unknown[] = owners.map(({ object }) => object.metadata?.uid);
  // First change each StatefulSet's PVC retention policy to Retain. Otherwise, the StatefulSet controller would add the
  // owner references again.
  for (const owner of owners.filter(({ kind }) => kind.kind === "StatefulSet")) {
    const { metadata } = anyObject(await patch(owner, { metadata: { uid: owner.object.metadata?.uid }, spec }));
    const isGenerationObserved = (set: AnyObject | undefined) =>
      set === undefined || Number(fieldOf(set, "status", "observedGeneration")) >= Number(metadata?.generation);
    if (!(await waitForObject(context, owner, 30_000, isGenerationObserved)))
      throw new Error(`the controller of ${owner.name} has not seen that its volumes are to be kept. Try again`);
  }
  /** Returns false if the claim has none. */
  const removeReferences = async () => {
    const { metadata } = (await findObject(api, resourcePath(claim.kind, claim.namespace, claim.name))) ?? {};
    const references = [metadata?.ownerReferences ?? []].flat();
    const ownerReferences = references.filter((one) => !uids.includes(fieldOf(one, "uid")));
    if (ownerReferences.length === references.length) return false;
    await patch(claim, { metadata: { resourceVersion: metadata?.resourceVersion, ownerReferences } });
    return true;
  };
  for (let attempt = 0; attempt < releaseAttempts; attempt++) {
    if (!(await retryOnConflict(removeReferences, releaseAttempts))) return;
    await sleep(clock, pollMs, signal);
  }
  throw new Error("a controller keeps restoring its owner references, so it would be deleted with its owner");
}

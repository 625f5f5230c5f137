/** Asks the cluster to check and convert an app's volumes, and follows that (volumes/convert/DESIGN.md). */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readAnyList } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { failoverAfterAnnotation, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { armedAnnotation, type ConversionProgress, conversionsPath } from "../../../wherry_api/deploy/failover.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathProvisioner } from "../../../wherry_api/storage/local_path.ts";
import { requestConversion } from "../../check/conversion_request.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf, referencesObject } from "../../model/objects/usage.ts";
import { isKind } from "../../model/objects/workloads.ts";
import { isSyncWritesOn } from "../../model/settings/sync_writes_mark.ts";
import type { FailoverPlan } from "../../plan/facts/plan.ts";
import { waitForOldPodsToStop } from "../workloads/rollout.ts";

const pollMs = 500;
const conversionTimeoutMs = 6 * 3_600_000;
/** Long enough for an election, or for a server to restart. */
const outageMs = 120_000;
const armingTimeoutMs = 120_000;

/** Throws DeployError if the conversion fails. The app then runs on, with all its data. */
export async function convertVolumes(context: DeployContext, namespace: string, plan: FailoverPlan): Promise<void> {
  const { api, clock, signal } = context;
  const { problems, id } = await requestConversion(context, namespace, plan, false);
  if (id === undefined) throw new DeployError({ because: problems.join("\n  ") }, "ConversionFailed");
  const goesOn = "the conversion of the volumes continues on the servers. To finish the deploy, run it again";
  const stopListening = context.onInterrupt?.(() => [goesOn]);
  const read = () =>
    api.json({ method: "GET", path: conversionsPath, query: Object.entries({ namespace, id }) }, signal);
  const startMs = clock.monotonicMs();
  let shown = "";
  let answeredAtMs = startMs;
  try {
    for (; clock.monotonicMs() - startMs < conversionTimeoutMs; await sleep(clock, pollMs, signal)) {
      signal?.throwIfAborted();
      // Safe cast: the route's response has this type.
      const progress = (await read().catch((error: unknown) => {
        if (clock.monotonicMs() - answeredAtMs > outageMs) throw new Error(`${describeError(error)}; ${goesOn}`);
      })) as ConversionProgress | undefined;
      if (progress === undefined) continue;
      answeredAtMs = clock.monotonicMs();
      const { state, message } = progress;
      if (state === "failed")
        throw new DeployError(
          `cannot convert the volumes: ${message.replace(/\.$/, "")}. The app keeps its data and its version. Deploy again when that is fixed`,
          "ConversionFailed",
        );
      if (message !== shown && message !== "") await context.report({ type: "progress", text: message });
      shown = message;
      if (state === "done") return;
    }
    throw new Error(`the volumes are not converted after ${conversionTimeoutMs / 3_600_000} hours; ${goesOn}`);
  } finally {
    stopListening?.();
  }
}

/**
 * Does what has to wait until the app's pods have started. Reports an error, and resolves to false, if a conversion
 * has failed. `plan` is undefined if failover was already on, and has nothing to convert.
 */
export async function finishFailover(
  context: DeployContext,
  bundle: Bundle,
  plan: FailoverPlan | undefined,
  applied: readonly Manifest[],
): Promise<boolean> {
  try {
    if (plan !== undefined) await convertNewlyMounted(context, bundle.namespace, plan, applied);
  } catch (error) {
    context.signal?.throwIfAborted();
    const text = `the app is deployed, but failover is incomplete: ${describeError(error)}`;
    await context.report({ type: "error", code: "ConversionFailed", text });
    return false;
  }
  const note = await localImageVolumesNote(context, bundle).catch(
    (error: unknown) => `cannot check what failover protects: ${describeError(error)}. To see that, run: wherry status`,
  );
  if (note !== undefined) await context.report({ type: "note", code: "ImageVolumeNotProtected", text: note });
  else if (plan !== undefined) await reportWhenArmed(context, applied);
  return true;
}

/** Converts the claims that the applied pods are the first to mount by name. An old pod may still write to them. */
async function convertNewlyMounted(
  context: DeployContext,
  namespace: string,
  plan: FailoverPlan,
  applied: readonly Manifest[],
): Promise<void> {
  const conversions = plan.laterConversions;
  if (conversions.length === 0) return;
  const claims = conversions.map(({ claim }) => ({ kind: persistentVolumeClaimKind.kind, metadata: { name: claim } }));
  const users = applied.filter(({ object }) => claims.some((claim) => referencesObject(object, claim)));
  for (const user of users)
    if (!(await waitForOldPodsToStop(context, user)))
      throw new DeployError(
        `the previous version of ${user.name} still uses its data. Deploy again when it has stopped`,
        "ConversionFailed",
      );
  await convertVolumes(context, namespace, { ...plan, conversions });
}

/** Names the VOLUME paths that only the pods' start has revealed, if there are any. */
async function localImageVolumesNote({ api }: DeployContext, bundle: Bundle): Promise<string | undefined> {
  const { namespace, project, projectName = project } = bundle;
  const labelSelector = `${imageVolumeKey},${composeProjectLabel}=${project}`;
  const { items } = await readAnyList(api, persistentVolumeClaimKind, namespace, { labelSelector });
  const services = new Set(bundle.services.map(({ workload }) => workload));
  const volumes = items.flatMap((claim) => imageVolumeOf(claim) ?? []).filter(({ service }) => services.has(service));
  if (volumes.length === 0) return undefined;
  const names = [...new Set(volumes.map(({ service, path }) => `${path} of ${service}`))].join(", ");
  return `failover does not protect ${names} yet, where the image keeps data. To convert that, deploy ${projectName} again`;
}

/** Says that failover is on only when the volumes of the app's running services would fail over. */
async function reportWhenArmed(context: DeployContext, applied: readonly Manifest[]): Promise<void> {
  const { api, clock, signal, report } = context;
  const paths = new Map<string, string>();
  for (const { namespace, object } of applied.filter((one) => isKind(one, "Deployment")))
    for (const { persistentVolumeClaim: { claimName = "" } = {} } of podTemplateOf(object)?.spec.volumes ?? [])
      if (claimName !== "") paths.set(claimName, resourcePath(persistentVolumeClaimKind, namespace, claimName));
  const syncs = isSyncWritesOn(applied);
  const local: string[] = [];
  const turnedOff: string[] = [];
  const isWaiting = async (name: string, path: string) => {
    const annotations = (await findObject(api, path))?.metadata?.annotations ?? {};
    const provisioner = annotations[volumeAnnotations.provisioner] ?? replicatedDriver;
    if (provisioner === localPathProvisioner) local.push(name);
    // The plan's notes name such a volume.
    if (annotations[failoverAfterAnnotation] === "never") turnedOff.push(name);
    const isArmed = syncs ? annotations[armedAnnotation] === "sync" : annotations[armedAnnotation] !== undefined;
    return provisioner === replicatedDriver && !turnedOff.includes(name) && !isArmed;
  };
  if (paths.size > 0) await report({ type: "progress", text: "copying the volumes to a second server" });
  for (const deadlineMs = clock.monotonicMs() + armingTimeoutMs; ; await sleep(clock, pollMs, signal)) {
    for (const [name, path] of paths) if (!(await isWaiting(name, path).catch(() => true))) paths.delete(name);
    if (paths.size === 0 || clock.monotonicMs() > deadlineMs || signal?.aborted) break;
  }
  if (local.length > 0)
    await report(
      noteOf`VolumeNotProtected: failover does not protect ${local.join(", ")}, whose class keeps the data on one server. To convert it, set driver_opts.class to replicated`,
    );
  if (paths.size > 0)
    await report(
      noteOf`FailoverNotArmed: failover does not protect ${[...paths.keys()].join(", ")} yet: the first copy is still in progress, or the server has no watchdog. To see which, run: wherry status`,
    );
  if (local.length + turnedOff.length + paths.size === 0)
    await report({
      type: "progress",
      text: `failover is on${syncs ? ", and loses no write that an HTTP response has confirmed" : ""}`,
    });
}

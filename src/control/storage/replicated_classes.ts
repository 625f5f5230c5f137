import { runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { builtInReplicatedClass } from "../../wherry_api/storage/replicated_classes.ts";
import type { ControlContext } from "../context.ts";
import { type Claim, storageClassNameOf } from "./volume_match.ts";

/**
 * The delay before creating a built-in class. A manifest may contain a claim, followed by the user's own StorageClass
 * with the same name as a built-in class. If this controller created its class first, applying the user's class would
 * fail, because a StorageClass is immutable.
 */
const graceMs = 3000;

/** Creates a built-in StorageClass for replicated volumes on demand, when a claim first names it. */
export function runReplicatedClassController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const claims = context.informers.of(persistentVolumeClaimKind);
  const classes = context.informers.of(storageClassKind);
  const queue = new WorkQueue(context.clock);
  const enqueue = (claim: Claim) => {
    if (builtInReplicatedClass(storageClassNameOf(claim)) !== undefined)
      queue.addAfter(storageClassNameOf(claim), graceMs);
  };
  claims.on({ add: enqueue });
  const reconcile = async (name: string) => {
    const storageClass = builtInReplicatedClass(name);
    if (storageClass === undefined || classes.get(undefined, name) !== undefined) return;
    // A claim that is already bound, for example to another provisioner's volume, does not need the class.
    if (!claims.list().some((claim) => storageClassNameOf(claim) === name && claim.status.phase !== "Bound")) return;
    await context.client.create(storageClassKind, storageClass).catch(ignoreAlreadyExists);
  };
  const synced = [claims.synced, classes.synced];
  return runController({ ...context, name: "replicated-classes", queue, synced, reconcile }, signal);
}

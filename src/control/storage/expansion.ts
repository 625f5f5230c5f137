import { runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { compareQuantities, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { localPathProvisioner } from "../../wherry_api/storage/local_path.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { type Claim, requestedStorageOf } from "./volume_match.ts";

/**
 * Emits an ExternalExpanding event when a claim requests more than its capacity and must wait for an external resizer.
 */
export function runExpansionController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const claims = context.informers.of(persistentVolumeClaimKind);
  const events = eventRecorder(context, "volume_expand");
  const queue = new WorkQueue(context.clock);
  const enqueue = (claim: Claim) => {
    if (awaitsExternalResizer(claim)) queue.add(keyOf(claim));
  };
  claims.on({
    add: enqueue,
    update: (claim, old) => {
      if (!awaitsExternalResizer(old)) enqueue(claim);
    },
  });
  const reconcile = async (key: string) => {
    const claim = claims.byKey(key);
    if (claim === undefined || !awaitsExternalResizer(claim)) return;
    const message = "waiting for an external controller to expand this PVC";
    events.report(claim, "Normal", "ExternalExpanding", message);
  };
  return runController({ ...context, name: "volume-expansion", queue, synced: [claims.synced], reconcile }, signal);
}

/** Whether the claim is waiting for an external resizer. Local and replicated volumes are expanded by their node. */
function awaitsExternalResizer(claim: Claim): boolean {
  const { metadata, status } = claim;
  const provisioner = metadata.annotations?.[volumeAnnotations.provisioner];
  const isExpandedByNode = provisioner === localPathProvisioner || provisioner === replicatedDriver;
  const capacity = parseQuantity(status.capacity?.storage ?? "0");
  return !isExpandedByNode && status.phase === "Bound" && compareQuantities(requestedStorageOf(claim), capacity) > 0;
}

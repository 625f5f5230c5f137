import type { Client } from "../../../client/client.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { trackingFinalizer, withTrackingFinalizer } from "./pod.ts";

/** Adds the finalizer that keeps the pod until its Job has counted it. Throws a 409 Conflict if the pod has changed. */
export async function addTrackingFinalizer(client: Client, pod: ObservedPod): Promise<void> {
  await setFinalizers(client, pod, withTrackingFinalizer(pod.metadata.finalizers));
}

/** Removes the tracking finalizer. Throws a 409 Conflict if the pod has changed. */
export async function removeTrackingFinalizer(client: Client, pod: ObservedPod): Promise<void> {
  await setFinalizers(
    client,
    pod,
    (pod.metadata.finalizers ?? []).filter((each) => each !== trackingFinalizer),
  );
}

async function setFinalizers(client: Client, pod: ObservedPod, finalizers: readonly string[]): Promise<void> {
  const { uid, resourceVersion } = pod.metadata;
  await client.patch(podKind, pod.metadata, "application/merge-patch+json", {
    metadata: { uid, resourceVersion, finalizers: finalizers.length > 0 ? finalizers : null },
  });
}

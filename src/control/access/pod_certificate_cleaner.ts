import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { podCertificateRequestKind } from "../../kinds/certificates/pod_certificate_request.ts";
import type { ControlContext } from "../context.ts";

/** How long a request is retained. This is longer than a kubelet waits for a signer to issue the certificate. */
const retentionMs = 15 * 60_000;

/**
 * Deletes old PodCertificateRequests, whatever their state. This is safe because the kubelet stores a copy of each
 * issued certificate.
 */
export function runPodCertificateCleaner(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const requests = informers.of(podCertificateRequestKind);
  const queue = new WorkQueue(clock);
  requests.on({ add: (request) => queue.add(keyOf(request)) });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const [namespace, name = ""] = key.split("/");
    const request = requests.get(namespace, name);
    if (request === undefined || request.metadata.deletionTimestamp) return;
    const remainingMs = Date.parse(request.metadata.creationTimestamp) + retentionMs - clock.now();
    if (remainingMs > 0) return { requeueAfterMs: remainingMs };
    return client.delete(
      podCertificateRequestKind,
      { namespace, name },
      { preconditions: { uid: request.metadata.uid } },
    );
  };
  const options = { name: "podcertificaterequestcleaner", queue, synced: [requests.synced], reconcile };
  return runController({ ...context, ...options }, signal);
}

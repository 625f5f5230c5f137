import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { endQuarantineCommand, quarantinePolicyName } from "../../wherry_api/storage/quarantine.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionPlugin, admissionForbidden } from "./admission.ts";
import { specOfNewPod } from "./new_pod.ts";

/** Refuses an app's pod on the host's network in a practice cluster, because no NetworkPolicy applies to such a pod. */
export const practiceQuarantineAdmission = (storage: ObjectStorage): AdmissionPlugin => ({
  name: "PracticeQuarantine",
  validate(request) {
    if (!specOfNewPod(request)?.hostNetwork || request.namespace === "kube-system") return;
    return storage.get(objectKey(networkPolicyKind, "kube-system", quarantinePolicyName("practice"))).then((policy) => {
      if (policy === undefined) return;
      throw admissionForbidden(
        request,
        `the cluster was restored for practice, and its quarantine cannot cover the host's network. To end it, run: ${endQuarantineCommand()}`,
      );
    });
  },
});

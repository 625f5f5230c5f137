import { fieldOf } from "../../lib/record.ts";
import { accountsGroup } from "../../wherry_api/access/names.ts";
import { isRunPod, startedByAnnotation } from "../../wherry_api/access/runs.ts";
import { oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type AdmissionPlugin, admissionForbidden } from "./admission.ts";
import { restoreIdentity } from "./matching.ts";
import { specOfNewPod } from "./new_pod.ts";

const starterOf = (pod: unknown) => fieldOf(pod, "metadata", "annotations", startedByAnnotation);

/** Records who started a run, so that a revocation can end it. */
export const runStarter: AdmissionPlugin = {
  name: "RunStarter",
  mutate(request) {
    const { object, identity } = request;
    if (specOfNewPod(request) === undefined || object === undefined || !isRunPod(object.metadata)) return;
    // The server creates a pod again after it has held its volume.
    if (identity.name === restoreIdentity.name) return;
    const { metadata } = object;
    const isKubectlRun = metadata.labels?.[oneOffLabel] === undefined && starterOf(object) === undefined;
    // Such a pod stays as it is in Kubernetes, unless its user can be revoked.
    if (isKubectlRun && !identity.groups.includes(accountsGroup)) return;
    metadata.annotations = { ...metadata.annotations, [startedByAnnotation]: identity.name };
  },
  validate(request) {
    const { kind, operation, objectKind, object, old } = request;
    if (kind.group !== "" || kind.plural !== "pods" || operation !== "UPDATE" || objectKind !== undefined) return;
    if (starterOf(object) !== starterOf(old))
      throw admissionForbidden(request, `the annotation ${startedByAnnotation} cannot be changed: the server sets it`);
  },
};

import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { parseQuantities, type Quantities } from "../../kinds/machinery/quantities.ts";
import { compareQuantities, integerValue, milliValue } from "../../kinds/machinery/quantity.ts";
import { equalJson } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

function shortages(requests: Quantities, allocatable: Quantities): string[] {
  return ["cpu", "memory"].flatMap((name) => {
    const requested = requests.get(name);
    const available = allocatable.get(name);
    if (requested === undefined || available === undefined || compareQuantities(requested, available) <= 0) return [];
    const amountOf = name === "cpu" ? milliValue : integerValue;
    return `${name}, requested: ${amountOf(requested)}, allocatable: ${amountOf(available)}`;
  });
}

/** Rejects a resize that could never fit on the pod's node. One that does not fit yet is deferred by the kubelet. */
export function podResizeValidator(storage: ObjectStorage): AdmissionPlugin {
  async function check(request: AdmissionRequest): Promise<void> {
    // Safe casts: both objects were checked against their kinds' schemas.
    const spec = request.object?.spec as PodSpec;
    if (!spec.nodeName || equalJson(spec, request.old?.spec)) return;
    const node = await storage.get(objectKey(nodeKind, undefined, spec.nodeName));
    const allocatable = (node?.object.status as Node["status"])?.allocatable;
    const lacking = shortages(podResourcesWithOverhead(spec, "requests"), parseQuantities(allocatable));
    if (lacking.length === 0) return;
    const why = `node didn't have enough allocatable resources: ${lacking.join("; ")}`;
    throw admissionForbidden(request, why, [{ reason: "NodeCapacity" }]);
  }
  return {
    name: "PodResizeValidator",
    validate: (request) => (request.subresource === "resize" ? check(request) : undefined),
  };
}

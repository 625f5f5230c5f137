import type { KubeObject, Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import type { StoredObject } from "../object.ts";
import type { AllocationPlan, ValueAllocator } from "../registry.ts";
import { collectionPrefix } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";

const emptyPlan: AllocationPlan = { compare: [], extraOperations: [] };

/**
 * Prevents the deletion of an IPAddress object that belongs to an existing Service, because that object reserves the
 * ClusterIP (see DESIGN.md). Kubernetes allows the deletion and then re-creates the object, which leaves a gap in which
 * another Service could take the IP.
 *
 * This class allocates nothing. It implements ValueAllocator only because the registry calls allocators on deletions.
 */
export class IpAddressGuard implements ValueAllocator {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  async plan(object: unknown, old: StoredObject | undefined): Promise<AllocationPlan> {
    if (object !== undefined || old === undefined) return emptyPlan;
    const address = old.metadata.name;
    const service = parentServiceKey(old);
    if (service === undefined) return emptyPlan;
    const serviceEntry = await this.#storage.get(collectionPrefix({ group: "", plural: "services" }) + service);
    const spec = serviceEntry?.object.spec;
    if (!isRecord(spec) || !Array.isArray(spec.clusterIPs) || !spec.clusterIPs.includes(address)) return emptyPlan;
    throw new StatusError(
      403,
      "Forbidden",
      `ipaddresses.networking.k8s.io "${address}" is forbidden: it is the address of the Service ${service}`,
      { name: address, group: "networking.k8s.io", kind: "ipaddresses" },
    );
  }
}

/** "NAMESPACE/NAME" of the Service in the IPAddress's parentRef. */
function parentServiceKey(address: Observed<KubeObject> & { readonly [field: string]: unknown }): string | undefined {
  const parent = isRecord(address.spec) ? address.spec.parentRef : undefined;
  if (!isRecord(parent) || parent.resource !== "services" || (parent.group ?? "") !== "") return undefined;
  return `${parent.namespace}/${parent.name}`;
}

import type { Informers } from "../../client/informers.ts";
import { compareQuantities, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { csiStorageCapacityKind } from "../../kinds/storage/csi_storage_capacity.ts";
import type { StorageClass } from "../../kinds/storage/storage_class.ts";
import { type Claim, requestedStorageOf } from "../storage/volume_match.ts";
import type { NodeView } from "./node_view.ts";

/**
 * Tracks the free capacity that CSI drivers report. A driver reports it only if its CSIDriver sets `storageCapacity`.
 */
export class StorageCapacity {
  readonly #informers: Informers;

  /** `onChange` is called when more capacity may be available. */
  constructor(informers: Informers, onChange: () => void) {
    this.#informers = informers;
    informers.of(csiDriverKind).on({ add: onChange, update: onChange });
    informers.of(csiStorageCapacityKind).on({ add: onChange, update: onChange });
  }

  /** Whether the driver has the capacity for the claim on this node. True if the driver does not report capacity. */
  hasCapacityFor(claim: Claim, { metadata, provisioner }: DeepReadonly<StorageClass>, { node }: NodeView): boolean {
    if (this.#informers.of(csiDriverKind).byKey(provisioner)?.spec.storageCapacity !== true) return true;
    return this.#informers
      .of(csiStorageCapacityKind)
      .list()
      .some(({ storageClassName, nodeTopology, capacity, maximumVolumeSize }) => {
        const available = maximumVolumeSize ?? capacity;
        return (
          storageClassName === metadata?.name &&
          available !== undefined &&
          nodeTopology !== undefined &&
          matchesSelector(nodeTopology, node.metadata.labels ?? {}) &&
          compareQuantities(parseQuantity(available), requestedStorageOf(claim)) >= 0
        );
      });
  }
}

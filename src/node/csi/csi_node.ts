/** Publishes this node's CSI drivers in the API: the CSINode object, and the Node's labels and annotation. */

import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { type CSINode, type CSINodeDriver, csiNodeKind } from "../../kinds/storage/csi_node.ts";
import type { NodeInfo } from "./csi_driver.ts";

const nodeIdAnnotation = "csi.volume.kubernetes.io/nodeid";
/** The upper bound for a driver's volume limit, because the API field is an int32. */
const maxVolumeLimit = 2 ** 31 - 1;
const maxAttempts = 8;

export class CsiNodePublisher {
  readonly #client: Client;
  readonly #nodeName: string;

  constructor(client: Client, nodeName: string) {
    this.#client = client;
    this.#nodeName = nodeName;
  }

  /** Creates the CSINode if it is missing. Schedulers and provisioners expect it even on a node without drivers. */
  async ensureCsiNode(): Promise<Observed<CSINode>> {
    const name = this.#nodeName;
    try {
      return await this.#client.get(csiNodeKind, { name });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
    const { uid } = (await this.#client.get(nodeKind, { name })).metadata;
    const ownerReferences = [{ apiVersion: "v1", kind: "Node", name, uid }];
    try {
      return await this.#client.create(csiNodeKind, { metadata: { name, ownerReferences }, spec: { drivers: [] } });
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      return this.#client.get(csiNodeKind, { name });
    }
  }

  /** Adds the driver to the Node and the CSINode. Throws if its topology conflicts with the node's existing labels. */
  async add(driver: string, info: NodeInfo): Promise<void> {
    // Update the Node first. A client that finds the driver in the CSINode expects the topology labels to be on the
    // Node already.
    await this.#changeNode((nodeIds, labels) => {
      for (const [key, value] of Object.entries(info.topology)) {
        const existing = labels[key];
        if (existing !== undefined && existing !== value)
          throw new Error(
            `detected topology value collision: driver reported "${key}":"${value}" but existing label is "${key}":"${existing}"`,
          );
      }
      return { nodeIds: { ...nodeIds, [driver]: info.nodeId }, labels: info.topology };
    });
    const topologyKeys = Object.keys(info.topology).sort();
    const count = Math.min(info.maxVolumes, maxVolumeLimit);
    const entry: CSINodeDriver = {
      name: driver,
      nodeID: info.nodeId,
      ...(topologyKeys.length === 0 ? {} : { topologyKeys }),
      ...(count > 0 ? { allocatable: { count } } : {}),
    };
    await this.#changeDrivers((drivers) => {
      const existing = drivers.find(({ name }) => name === driver);
      return sameValue(existing, entry) ? drivers : [...drivers.filter((one) => one !== existing), entry];
    });
  }

  /**
   * Removes the driver from the CSINode and the Node's annotation. The topology labels stay, because the node affinity
   * of existing volumes refers to them.
   */
  async remove(driver: string): Promise<void> {
    await this.#changeDrivers((drivers) =>
      drivers.some(({ name }) => name === driver) ? drivers.filter(({ name }) => name !== driver) : drivers,
    );
    await this.#changeNode(({ [driver]: _, ...nodeIds }) => ({ nodeIds, labels: {} }));
  }

  async #changeDrivers(change: (drivers: readonly CSINodeDriver[]) => readonly CSINodeDriver[]): Promise<void> {
    await retryOnConflict(async () => {
      const csiNode = mutableCopy(await this.ensureCsiNode());
      const before = csiNode.spec.drivers ?? [];
      const after = change(before);
      // A driver's entry is immutable, so changing an entry takes two updates: a removal and then an addition.
      const unchangedDrivers = after.filter((driver) => before.includes(driver));
      if (unchangedDrivers.length < before.length)
        await this.#client
          .update(csiNodeKind, { ...csiNode, spec: { drivers: [...unchangedDrivers] } })
          .then((written) => {
            csiNode.metadata = mutableCopy(written).metadata;
          });
      if (unchangedDrivers.length < after.length)
        await this.#client.update(csiNodeKind, { ...csiNode, spec: { drivers: [...after] } });
    }, maxAttempts);
  }

  async #changeNode(
    change: (
      nodeIds: Readonly<Record<string, string>>,
      labels: Readonly<Record<string, string>>,
    ) => { readonly nodeIds: Readonly<Record<string, string>>; readonly labels: Readonly<Record<string, string>> },
  ): Promise<void> {
    await retryOnConflict(async () => {
      const node = await this.#client.get(nodeKind, { name: this.#nodeName });
      const { annotations = {}, labels = {}, resourceVersion } = node.metadata;
      const oldAnnotation = annotations[nodeIdAnnotation];
      const desired = change(parseNodeIds(oldAnnotation), labels);
      const newAnnotation = Object.keys(desired.nodeIds).length === 0 ? undefined : JSON.stringify(desired.nodeIds);
      const areLabelsUpToDate = Object.entries(desired.labels).every(([key, value]) => labels[key] === value);
      if (areLabelsUpToDate && newAnnotation === oldAnnotation) return;
      const metadata = {
        resourceVersion,
        labels: desired.labels,
        annotations: { [nodeIdAnnotation]: newAnnotation ?? null },
      };
      await this.#client.patch(nodeKind, { name: this.#nodeName }, "application/merge-patch+json", { metadata });
    }, maxAttempts);
  }
}

function parseNodeIds(annotation: string | undefined): Readonly<Record<string, string>> {
  try {
    const nodeIds: unknown = JSON.parse(annotation ?? "{}");
    if (typeof nodeIds !== "object" || nodeIds === null) return {};
    return Object.fromEntries(Object.entries(nodeIds).filter(([, id]) => typeof id === "string"));
  } catch {
    return {};
  }
}

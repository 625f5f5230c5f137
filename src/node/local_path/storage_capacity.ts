import type { Client } from "../../client/client.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { formatQuantity, integerValue, parseQuantity, quantityOf } from "../../kinds/machinery/quantity.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { csiStorageCapacityKind } from "../../kinds/storage/csi_storage_capacity.ts";

const namespace = "kube-system";
/** A new value is published only if the free space has changed by more than this fraction, to avoid constant writes. */
const minRelativeChange = 0.1;
const mebibyte = 2 ** 20;

/** Publishes the free space for a storage class on this node in the API, as CSI provisioners do. */
export async function reportStorageCapacity(
  client: Client,
  {
    className,
    nodeName,
    freeBytes,
  }: { readonly className: string; readonly nodeName: string; readonly freeBytes: number },
): Promise<void> {
  const name = `${className}-${nodeName}`;
  const capacity = formatQuantity(quantityOf(Math.floor(freeBytes / mebibyte) * mebibyte, "BinarySI"));
  try {
    const found = await client.get(csiStorageCapacityKind, { namespace, name });
    const publishedBytes = integerValue(parseQuantity(found.capacity ?? "0"));
    if (Math.abs(freeBytes - publishedBytes) <= publishedBytes * minRelativeChange) return;
    await client.update(csiStorageCapacityKind, { ...mutableCopy(found), capacity });
  } catch (error) {
    if (!isNotFound(error)) throw error;
    const nodeTopology = { matchLabels: { "kubernetes.io/hostname": nodeName } };
    await client.create(csiStorageCapacityKind, {
      metadata: { namespace, name },
      storageClassName: className,
      nodeTopology,
      capacity,
    });
  }
}

/** Deletes what `reportStorageCapacity` published for a node that is gone. */
export async function removeStorageCapacity(client: Client, nodeName: string): Promise<void> {
  for (const { metadata, storageClassName } of (await client.listAll(csiStorageCapacityKind, { namespace })).items)
    if (metadata.name === `${storageClassName}-${nodeName}`) await client.delete(csiStorageCapacityKind, metadata);
}

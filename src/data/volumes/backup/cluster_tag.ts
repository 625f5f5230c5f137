import type { Client } from "../../../client/client.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { backupOwnerOf } from "../../backup/names.ts";

/** Returns the tag that identifies this cluster in the names of its backups. */
export async function readClusterTag(client: Client): Promise<string> {
  const { metadata } = await client.get(namespaceKind, { name: "kube-system" });
  return backupOwnerOf(metadata.uid, "", "").cluster;
}

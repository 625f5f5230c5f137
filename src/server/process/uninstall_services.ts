/** The part of `wherry uninstall` that concerns a node's systemd service. */

import { findLocalNode, isSamePath } from "../../cluster/installation/local_node.ts";
import {
  nodeService,
  readDataDirPointer,
  readService,
  type ServiceKind,
  witnessService,
} from "../../cluster/installation/service.ts";
import { disableSettings } from "../../cluster/installation/service_setup.ts";
import type { Disk } from "../../env/disk.ts";

/** These settings describe the host rather than the node, so they are retained if Wherry stays installed. */
const hostSettings = ["data-dir", "docker-host", "default-local-storage-path", "volume-pool-path"];

/** The services that run the node in `dataDir`, or last ran it. */
export async function servicesOf(disk: Disk, dataDir: string): Promise<ServiceKind[]> {
  const kinds: ServiceKind[] = [];
  for (const kind of [nodeService, witnessService]) {
    const node = await findLocalNode({ disk, environment: {} }, {}, kind);
    const exists = node.isService || (await readDataDirPointer(disk, kind)) !== undefined;
    if (exists && isSamePath(node.dataDir, dataDir)) kinds.push(kind);
  }
  return kinds;
}

/**
 * Removes the node's settings from its systemd service, and returns messages for the user. Call this after the service
 * is disabled and its node is removed.
 */
export async function clearServiceSettings(disk: Disk, kind: ServiceKind, keepsExecutable: boolean): Promise<string[]> {
  const lines: string[] = [];
  const retainedSettings = keepsExecutable ? hostSettings : [];
  const result = await disableSettings(disk, kind, retainedSettings);
  if (result === "deleted") lines.push(`Removed ${kind.environmentFile}.`);
  if (result === "commented") lines.push(`Commented out the node's settings in ${kind.environmentFile}.`);
  // The pointer file records which data directory the service uses.
  await disk.remove(kind.pointerFile);
  const service = await readService(disk, kind);
  const remainingSettings = Object.keys(service?.settings ?? {}).filter((name) => !retainedSettings.includes(name));
  if (remainingSettings.length > 0)
    lines.push(
      `${kind.unit} still sets ${remainingSettings.join(", ")}. Check "systemctl cat ${kind.unit}" before you reuse it.`,
    );
  return lines;
}

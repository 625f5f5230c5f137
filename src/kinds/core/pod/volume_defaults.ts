import { defaultPullPolicy } from "./image.ts";
import type { Volume } from "./volume.ts";

/** The default file mode: 0644 in octal. */
const defaultFileMode = 420;

export function applyVolumeDefaults(volume: Volume): void {
  // A volume without a source defaults to emptyDir.
  if (Object.keys(volume).every((field) => field === "name")) volume.emptyDir = {};
  if (volume.hostPath !== undefined) volume.hostPath.type ??= "";
  if (volume.secret !== undefined) volume.secret.defaultMode ??= defaultFileMode;
  if (volume.configMap !== undefined) volume.configMap.defaultMode ??= defaultFileMode;
  if (volume.downwardAPI !== undefined) {
    volume.downwardAPI.defaultMode ??= defaultFileMode;
    applyDownwardApiDefaults(volume.downwardAPI.items);
  }
  if (volume.projected !== undefined) {
    volume.projected.defaultMode ??= defaultFileMode;
    for (const { downwardAPI, serviceAccountToken } of volume.projected.sources ?? []) {
      if (downwardAPI !== undefined) applyDownwardApiDefaults(downwardAPI.items);
      if (serviceAccountToken !== undefined) serviceAccountToken.expirationSeconds ??= 3600;
    }
  }
  if (volume.ephemeral?.volumeClaimTemplate !== undefined)
    volume.ephemeral.volumeClaimTemplate.spec.volumeMode ??= "Filesystem";
  if (volume.image !== undefined) volume.image.pullPolicy ||= defaultPullPolicy(volume.image.reference ?? "");
  if (volume.iscsi !== undefined) volume.iscsi.iscsiInterface ||= "default";
  if (volume.rbd !== undefined) {
    volume.rbd.pool ||= "rbd";
    volume.rbd.user ||= "admin";
    volume.rbd.keyring ||= "/etc/ceph/keyring";
  }
  if (volume.scaleIO !== undefined) {
    volume.scaleIO.storageMode ||= "ThinProvisioned";
    volume.scaleIO.fsType ||= "xfs";
  }
  if (volume.azureDisk !== undefined) {
    volume.azureDisk.cachingMode ||= "ReadWrite";
    volume.azureDisk.kind ||= "Shared";
    volume.azureDisk.fsType ||= "ext4";
    volume.azureDisk.readOnly ??= false;
  }
}

type DownwardApiItems = NonNullable<Volume["downwardAPI"]>["items"];

function applyDownwardApiDefaults(items: DownwardApiItems): void {
  for (const { fieldRef, resourceFieldRef } of items ?? []) {
    if (fieldRef !== undefined) fieldRef.apiVersion ||= "v1";
    if (resourceFieldRef !== undefined) resourceFieldRef.divisor ??= "0";
  }
}

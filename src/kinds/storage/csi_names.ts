import { createHash } from "node:crypto";

/** Names that the kubelet, the controllers and the CSI sidecars must all compute identically. */

const sha256 = (text: string) => createHash("sha256").update(text).digest("hex");

/** The name of a volume's VolumeAttachment on a node. */
export function attachmentName(driver: string, volumeHandle: string, nodeName: string): string {
  return `csi-${sha256(`${volumeHandle}${driver}${nodeName}`)}`;
}

/** The name of a volume in a Node's volumesInUse and volumesAttached. */
export function attachedVolumeName(driver: string, volumeHandle: string): string {
  return `kubernetes.io/csi/${driver}^${volumeHandle}`;
}

/**
 * Converts a result of `attachedVolumeName` to the name of the volume's VolumeAttachment. Returns undefined for a
 * volume that does not use CSI.
 */
export function attachmentNameOfVolume(attachedVolume: string, nodeName: string): string | undefined {
  const [, driver, handle] = /^kubernetes\.io\/csi\/([^^]+)\^(.+)$/s.exec(attachedVolume) ?? [];
  return driver === undefined || handle === undefined ? undefined : attachmentName(driver, handle, nodeName);
}

/** The handle of an ephemeral inline volume. */
export function inlineVolumeHandle(podUid: string, volume: string): string {
  return `csi-${sha256(`${podUid}${volume}`)}`;
}

/** The name of a volume's staging directory, inside its driver's directory. */
export function stagingDirectoryName(volumeHandle: string): string {
  return sha256(volumeHandle);
}

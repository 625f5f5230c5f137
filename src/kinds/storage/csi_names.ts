import { createHash } from "node:crypto";

/** Names that the kubelet, the controllers and the CSI sidecars must all compute identically. */

const sha256 = (text: string) => createHash("sha256").update(text).digest("hex");

/** Of the VolumeAttachment. */
export function attachmentName(driver: string, volumeHandle: string, nodeName: string): string {
  return `csi-${sha256(`${volumeHandle}${driver}${nodeName}`)}`;
}

/** In a Node's volumesInUse and volumesAttached. */
export function attachedVolumeName(driver: string, volumeHandle: string): string {
  return `kubernetes.io/csi/${driver}^${volumeHandle}`;
}

/** The VolumeAttachment of a volume that a Node names; undefined for one that is no driver's. */
export function attachmentOf(attachedVolume: string, nodeName: string): string | undefined {
  const [, driver, handle] = /^kubernetes\.io\/csi\/([^^]+)\^(.+)$/s.exec(attachedVolume) ?? [];
  return driver === undefined || handle === undefined ? undefined : attachmentName(driver, handle, nodeName);
}

/** The handle of a volume that lives as long as its pod, which names it in its spec. */
export function inlineVolumeHandle(podUid: string, volume: string): string {
  return `csi-${sha256(`${podUid}${volume}`)}`;
}

/** The directory for a volume before pods get it, below that of its driver. */
export function stagingDirectory(volumeHandle: string): string {
  return sha256(volumeHandle);
}

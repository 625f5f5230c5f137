/**
 * The effective settings of a container, which the kubelet reports in the container's status. They are stored in a
 * container label, so they survive a kubelet restart.
 */
import { z } from "zod";
import type { PodStatus } from "../../kinds/core/pod/status.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedContainer } from "./runtime.ts";

const appliedSettingsLabelKey = "io.wherry.applied";

const AppliedSettings = z.object({
  user: z.object({ uid: z.number(), gid: z.number(), supplementalGroups: z.array(z.number()).readonly() }).optional(),
  /** REPOSITORY@DIGEST, if the image came from a registry. */
  imageDigest: z.string().optional(),
  /** The container paths of the mounts that are recursively read-only. */
  recursiveReadOnly: z.array(z.string()).default([]),
});
export type AppliedSettings = z.infer<typeof AppliedSettings>;

export function appliedSettingsLabel(settings: AppliedSettings): Record<string, string> {
  return { [appliedSettingsLabelKey]: JSON.stringify(settings) };
}

/**
 * Reads the settings from the container's label. Returns undefined if the container was removed, or was created by a
 * version before 0.2.0.
 */
export function appliedSettings(container: ObservedContainer | undefined): AppliedSettings | undefined {
  const text = container?.labels[appliedSettingsLabelKey];
  return text === undefined ? undefined : AppliedSettings.safeParse(JSON.parse(text)).data;
}

/**
 * Reads the settings from the pod's last reported status. This is the fallback if the container, and therefore its
 * label, has been removed.
 */
export function reportedSettings(status: DeepReadonly<PodStatus>, containerID: string): AppliedSettings | undefined {
  const { containerStatuses = [], initContainerStatuses = [], ephemeralContainerStatuses = [] } = status;
  const allStatuses = [...containerStatuses, ...initContainerStatuses, ...ephemeralContainerStatuses];
  const { user, imageID, volumeMounts = [] } = allStatuses.find((one) => one.containerID === containerID) ?? {};
  const recursiveMounts = volumeMounts.filter(({ recursiveReadOnly }) => recursiveReadOnly === "Enabled");
  return AppliedSettings.safeParse({
    user: user?.linux,
    imageDigest: imageID?.includes("@") ? imageID : undefined,
    recursiveReadOnly: recursiveMounts.map((one) => one.mountPath),
  }).data;
}

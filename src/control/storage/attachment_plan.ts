/** Pure functions that decide which volumes to attach to one node, and which to detach. */
import type { Node } from "../../kinds/core/node.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { attachedVolumeName, attachmentName, attachmentNameOfVolume } from "../../kinds/storage/csi_names.ts";
import type { VolumeAttachment } from "../../kinds/storage/volume_attachment.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";

export type Attachment = Observed<VolumeAttachment>;

/** A volume that pods on the node need. */
export interface DesiredVolume {
  readonly volume: Observed<PersistentVolume>;
  readonly driver: string;
  readonly handle: string;
  readonly pods: readonly ObservedPod[];
}

export interface NodeAttachmentState {
  readonly nodeName: string;
  /** Undefined if the Node was deleted. */
  readonly node: Observed<Node> | undefined;
  /** The volumes that the node's pods need. */
  readonly desiredVolumes: readonly DesiredVolume[];
  /** The attachments to this node. */
  readonly attachments: readonly Attachment[];
  /** Returns the volume's attachments to other nodes. */
  attachmentsOnOtherNodes(volume: string): readonly Attachment[];
  /** Milliseconds since the attachment was last needed. */
  unusedForMs(attachment: Attachment): number;
}

export interface AttachmentPlan {
  readonly attach: readonly DesiredVolume[];
  /** Volumes that are needed here, but are exclusively attached to another node. */
  readonly attachedElsewhere: readonly {
    readonly desiredVolume: DesiredVolume;
    readonly attachments: readonly Attachment[];
  }[];
  readonly detach: readonly Attachment[];
  /** The new `status.volumesAttached` of the Node. It must be written before anything is detached. */
  readonly volumesAttached: readonly string[];
  readonly requeueAfterMs: number | undefined;
}

/** After this long, a volume is force-detached from a node that is not ready. */
const forceDetachAfterMs = 360_000;
const outOfServiceTaint = "node.kubernetes.io/out-of-service";

export function planAttachments(observed: NodeAttachmentState): AttachmentPlan {
  const { nodeName, node, desiredVolumes, attachments } = observed;
  const byName = new Map(attachments.map((attachment) => [attachment.metadata.name, attachment]));
  const wantedNames = new Set<string>();
  /**
   * Maps each VolumeAttachment's name to the volume's name in the Node status. For volumes that are already attached,
   * the name is taken from that status. It cannot always be computed, because the PersistentVolume may have been
   * deleted.
   */
  const volumeNamesByAttachment = new Map<string, string>();
  const inUseAttachmentNames = new Set<string>();
  for (const { name } of node?.status.volumesAttached ?? [])
    volumeNamesByAttachment.set(attachmentNameOfVolume(name, nodeName) ?? "", name);
  for (const name of node?.status.volumesInUse ?? []) {
    volumeNamesByAttachment.set(attachmentNameOfVolume(name, nodeName) ?? "", name);
    inUseAttachmentNames.add(attachmentNameOfVolume(name, nodeName) ?? "");
  }
  const attach: DesiredVolume[] = [];
  const attachedElsewhere: AttachmentPlan["attachedElsewhere"][number][] = [];
  for (const desiredVolume of desiredVolumes) {
    const name = attachmentName(desiredVolume.driver, desiredVolume.handle, nodeName);
    wantedNames.add(name);
    volumeNamesByAttachment.set(name, attachedVolumeName(desiredVolume.driver, desiredVolume.handle));
    if (byName.has(name)) continue;
    const otherAttachments = isExclusive(desiredVolume.volume)
      ? observed.attachmentsOnOtherNodes(desiredVolume.volume.metadata.name)
      : [];
    if (otherAttachments.length === 0) attach.push(desiredVolume);
    else attachedElsewhere.push({ desiredVolume, attachments: otherAttachments });
  }

  const isOutOfService = node?.spec.taints?.some(({ key }) => key === outOfServiceTaint) ?? false;
  const isHealthy = isNodeReady(node);
  const detach: Attachment[] = [];
  const attached: string[] = [];
  let requeueAfterMs: number | undefined;
  for (const attachment of attachments) {
    // The driver is already detaching the volume.
    if (attachment.metadata.deletionTimestamp !== undefined) continue;
    const name = volumeNamesByAttachment.get(attachment.metadata.name);
    if (!wantedNames.has(attachment.metadata.name)) {
      const mayBeUsed = node === undefined || inUseAttachmentNames.has(attachment.metadata.name);
      const untilForceDetachMs = isHealthy
        ? Number.POSITIVE_INFINITY
        : forceDetachAfterMs - observed.unusedForMs(attachment);
      if (!mayBeUsed || isOutOfService || untilForceDetachMs <= 0) {
        detach.push(attachment);
        continue;
      }
      if (Number.isFinite(untilForceDetachMs))
        requeueAfterMs = Math.min(requeueAfterMs ?? untilForceDetachMs, untilForceDetachMs);
    }
    if (attachment.status.attached && name !== undefined) attached.push(name);
  }
  return { attach, attachedElsewhere, detach, volumesAttached: attached.sort(), requeueAfterMs };
}

/** Whether the volume can be attached to only one node at a time. */
function isExclusive({ spec }: DeepReadonly<PersistentVolume>): boolean {
  const modes = spec?.accessModes ?? [];
  return modes.length > 0 && !modes.some((mode) => mode === "ReadWriteMany" || mode === "ReadOnlyMany");
}

/** Whether a pod may still write to its volumes. */
export function mayStillUseVolumes(pod: ObservedPod): boolean {
  if (isPodTerminal(pod)) return false;
  if (pod.metadata.deletionTimestamp === undefined) return true;
  return pod.status.containerStatuses?.some(({ state }) => !state?.terminated && !state?.waiting) ?? false;
}

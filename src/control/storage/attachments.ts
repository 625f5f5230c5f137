import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { ignoreAlreadyExists, ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { attachedVolumeName, attachmentName } from "../../kinds/storage/csi_names.ts";
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import { volumeAttachmentKind } from "../../kinds/storage/volume_attachment.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";
import { type Attachment, type DesiredVolume, mayStillUseVolumes, planAttachments } from "./attachment_plan.ts";
import { claimIndexName, claimKeysOf, claimNamesOf } from "./pod_claims.ts";

const byNode = "node";
const byVolume = "volume";
/**
 * Matches the names of the VolumeAttachments that this controller creates. Other clients may create VolumeAttachments
 * too.
 */
const managedNamePattern = /^csi-[0-9a-f]{64}$/;
/** How long the external-attacher may take before a timeout is reported on the pods. */
const attachTimeoutMs = 120_000;

/**
 * The attach/detach controller. It creates a VolumeAttachment when a pod on a node needs a volume, and deletes it when
 * no pod can use the volume any more. The CSI driver's external-attacher sidecar then attaches or detaches the volume.
 * attachment_plan.ts decides what to create and delete.
 *
 * Before the controller detaches a volume, it removes the volume from the Node's status. This prevents a race with the
 * kubelet: if the kubelet has just marked the volume as in use, the controller's update fails with a conflict, and the
 * volume stays attached (see node/csi/attachments.ts).
 */
export function runAttachDetachController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const pods = informers.of(podKind);
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const drivers = informers.of(csiDriverKind);
  const nodes = informers.of(nodeKind);
  const attachments = informers.of(volumeAttachmentKind);
  const events = eventRecorder(context, "attachdetach-controller");
  /** The keys are node names. */
  const queue = new WorkQueue(clock);
  /** The monotonic time at which each attachment stopped being needed, keyed by attachment name. */
  const unusedSince = new Map<string, number>();
  pods.addIndex(byNode, ({ spec }) => (spec.nodeName ? [spec.nodeName] : []));
  pods.addIndex(claimIndexName, claimKeysOf);
  attachments.addIndex(byNode, ({ spec }) => [spec.nodeName]);
  attachments.addIndex(byVolume, ({ spec: { source } }) => [source.persistentVolumeName ?? ""]);

  const enqueuePod = (pod: ObservedPod) => {
    if (pod.spec.nodeName && claimNamesOf(pod).length > 0) queue.add(pod.spec.nodeName);
  };
  const enqueueClaim = (key: string) => {
    for (const pod of pods.byIndex(claimIndexName, key)) enqueuePod(pod);
  };
  const enqueueAttachment = ({ spec }: Attachment) => {
    queue.add(spec.nodeName);
    // Another node may be waiting for the volume.
    const claim = volumes.byKey(spec.source.persistentVolumeName ?? "")?.spec.claimRef;
    if (claim !== undefined) enqueueClaim(`${claim.namespace}/${claim.name}`);
  };
  pods.on({ add: enqueuePod, update: enqueuePod, delete: enqueuePod });
  claims.on({ add: (claim) => enqueueClaim(keyOf(claim)), update: (claim) => enqueueClaim(keyOf(claim)) });
  attachments.on({ add: enqueueAttachment, update: enqueueAttachment, delete: enqueueAttachment });
  const enqueueNode = ({ metadata: { name } }: { readonly metadata: { readonly name: string } }) => {
    if (attachments.byIndex(byNode, name).length > 0) queue.add(name);
  };
  nodes.on({ update: enqueueNode, delete: enqueueNode });
  drivers.on({
    add: ({ metadata: { name } }) => {
      for (const { spec } of attachments.list()) if (spec.attacher === name) queue.add(spec.nodeName);
    },
  });

  const desiredVolumesOn = (nodeName: string): DesiredVolume[] => {
    const desiredByName = new Map<string, DesiredVolume & { readonly pods: ObservedPod[] }>();
    for (const pod of pods.byIndex(byNode, nodeName)) {
      if (!mayStillUseVolumes(pod)) continue;
      for (const name of claimNamesOf(pod)) {
        const claim = claims.get(pod.metadata.namespace, name);
        const volume = volumes.byKey(claim?.spec.volumeName ?? "");
        const csi = volume?.spec.csi;
        if (volume === undefined || csi === undefined || volume.spec.claimRef?.uid !== claim?.metadata.uid) continue;
        if (csi.driver === replicatedDriver || drivers.byKey(csi.driver)?.spec.attachRequired === false) continue;
        const existing = desiredByName.get(volume.metadata.name);
        if (existing !== undefined) existing.pods.push(pod);
        else
          desiredByName.set(volume.metadata.name, {
            volume,
            driver: csi.driver,
            handle: csi.volumeHandle,
            pods: [pod],
          });
      }
    }
    return [...desiredByName.values()];
  };

  const unusedForMs = ({ metadata: { name } }: Attachment) => {
    const now = clock.monotonicMs();
    const since = unusedSince.get(name) ?? now;
    unusedSince.set(name, since);
    return now - since;
  };

  const report = (desired: DesiredVolume, type: "Normal" | "Warning", reason: string, message: string) => {
    for (const pod of desired.pods) events.report(pod, type, reason, message);
  };

  const reconcile: ControllerOptions["reconcile"] = async (nodeName) => {
    const managedAttachments = attachments
      .byIndex(byNode, nodeName)
      .filter(({ metadata }) => managedNamePattern.test(metadata.name));
    const desiredVolumes = desiredVolumesOn(nodeName);
    if (
      managedAttachments.length === 0 &&
      desiredVolumes.length === 0 &&
      !nodes.byKey(nodeName)?.status.volumesAttached?.length
    )
      return undefined;
    const attachmentsOnOtherNodes = (volume: string) =>
      attachments.byIndex(byVolume, volume).filter(({ spec }) => spec.nodeName !== nodeName);
    for (const { driver, handle } of desiredVolumes) unusedSince.delete(attachmentName(driver, handle, nodeName));
    const planFor = (observedNode: typeof node) =>
      planAttachments({
        nodeName,
        node: observedNode,
        desiredVolumes,
        attachments: managedAttachments,
        attachmentsOnOtherNodes,
        unusedForMs,
      });
    let node = nodes.byKey(nodeName);
    let plan = planFor(node);
    if (plan.detach.length > 0 && node !== undefined) {
      // Read the Node from the API, because the kubelet may have started to use a volume since it was cached.
      node = await client.get(nodeKind, { name: nodeName });
      plan = planFor(node);
    }

    const previouslyAttached = new Set(node?.status.volumesAttached?.map(({ name }) => name));
    if (node !== undefined && !jsonEqual([...previouslyAttached].sort(), plan.volumesAttached)) {
      const copy = mutableCopy(node);
      copy.status = { ...copy.status, volumesAttached: plan.volumesAttached.map((name) => ({ name, devicePath: "" })) };
      await client.updateStatus(nodeKind, copy);
    }
    for (const attachment of plan.detach) {
      await client.delete(volumeAttachmentKind, { name: attachment.metadata.name }).catch(ignoreNotFound);
      unusedSince.delete(attachment.metadata.name);
    }
    for (const { driver, handle, volume } of plan.attach)
      await client
        .create(volumeAttachmentKind, {
          metadata: { name: attachmentName(driver, handle, nodeName) },
          spec: { attacher: driver, nodeName, source: { persistentVolumeName: volume.metadata.name } },
        })
        .catch(ignoreAlreadyExists);

    let requeueAfterMs = plan.requeueAfterMs;
    for (const { desiredVolume: desired, attachments } of plan.attachedElsewhere)
      report(desired, "Warning", "FailedAttachVolume", multiAttachMessage(desired, attachments));
    for (const desired of desiredVolumes) {
      const subject = `for volume "${desired.volume.metadata.name}"`;
      const name = attachedVolumeName(desired.driver, desired.handle);
      if (plan.volumesAttached.includes(name)) {
        if (!previouslyAttached.has(name))
          report(desired, "Normal", "SuccessfulAttachVolume", `AttachVolume.Attach succeeded ${subject} `);
        continue;
      }
      const attachment = attachments.byKey(attachmentName(desired.driver, desired.handle, nodeName));
      if (attachment === undefined || attachment.status.attached) continue;
      const reportFailure = (why: string) =>
        report(desired, "Warning", "FailedAttachVolume", `AttachVolume.Attach failed ${subject} : ${why}`);
      const problem = attachment.status.attachError?.message;
      const leftMs = Date.parse(attachment.metadata.creationTimestamp ?? "") + attachTimeoutMs - clock.now();
      if (problem) reportFailure(problem);
      else if (leftMs > 0) requeueAfterMs = Math.min(requeueAfterMs ?? leftMs, leftMs);
      else {
        reportFailure(
          `timed out waiting for external-attacher of ${desired.driver} CSI driver to attach volume ${desired.handle}`,
        );
        requeueAfterMs = attachTimeoutMs;
      }
    }
    return { requeueAfterMs };
  };

  /** The Multi-Attach error message. It names only pods in the claim's namespace. */
  const multiAttachMessage = (
    { volume, pods: waitingPods }: DesiredVolume,
    otherAttachments: readonly Attachment[],
  ) => {
    const claim = volume.spec.claimRef;
    const otherNodeNames = new Set(otherAttachments.map(({ spec }) => spec.nodeName));
    const others = pods
      .byIndex(claimIndexName, `${claim?.namespace}/${claim?.name}`)
      .filter((pod) => !waitingPods.includes(pod) && otherNodeNames.has(pod.spec.nodeName ?? ""))
      .map(({ metadata }) => metadata.name);
    const why =
      others.length > 0
        ? `Volume is already used by pod(s) ${others.join(", ")}`
        : "Volume is already exclusively attached to one node and can't be attached to another";
    return `Multi-Attach error for volume "${volume.metadata.name}" ${why}`;
  };

  const synced = [pods, claims, volumes, drivers, nodes, attachments].map((informer) => informer.synced);
  return runController({ ...context, name: "attachdetach", queue, synced, reconcile }, signal);
}

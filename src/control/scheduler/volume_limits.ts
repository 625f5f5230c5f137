import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { attachedVolumeName } from "../../kinds/storage/csi_names.ts";
import { csiNodeKind } from "../../kinds/storage/csi_node.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { volumeAttachmentKind } from "../../kinds/storage/volume_attachment.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { claimNamesOf } from "../storage/pod_claims.ts";
import { storageClassNameOf } from "../storage/volume_match.ts";
import type { PluginHost, SchedulerPlugin } from "./plugin.ts";

/**
 * Enforces a CSI driver's limit of volumes per node (`allocatable` in CSINode). A volume counts towards the limit if it
 * is attached to the node or used by one of the node's pods. Also excludes nodes without the driver, if its CSIDriver
 * sets `preventPodSchedulingIfMissing`.
 */
export function volumeLimits({ informers, retry }: PluginHost): SchedulerPlugin {
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const classes = informers.of(storageClassKind);
  const csiNodes = informers.of(csiNodeKind);
  const drivers = informers.of(csiDriverKind);
  const attachments = informers.of(volumeAttachmentKind);
  const usesClaims = (pod: ObservedPod) => claimNamesOf(pod).length > 0;
  csiNodes.on({ add: () => retry(usesClaims), update: () => retry(usesClaims) });
  drivers.on({ update: () => retry(usesClaims), delete: () => retry(usesClaims) });
  attachments.on({ delete: () => retry(usesClaims) });

  /**
   * Adds the pod's volumes to `driverByVolume`, including those that are not provisioned yet, and returns the map. A
   * volume that several pods share gets a single entry.
   */
  const collectVolumeDrivers = (pod: ObservedPod, driverByVolume = new Map<string, string>()) => {
    const { namespace } = pod.metadata;
    for (const name of claimNamesOf(pod)) {
      const claim = claims.get(namespace, name);
      if (claim === undefined) continue;
      const csi = volumes.byKey(claim.spec.volumeName ?? "")?.spec.csi;
      const driver = csi?.driver ?? classes.byKey(storageClassNameOf(claim))?.provisioner;
      if (driver === undefined) continue;
      driverByVolume.set(csi ? attachedVolumeName(driver, csi.volumeHandle) : `${driver} ${namespace}/${name}`, driver);
    }
    return driverByVolume;
  };

  return {
    name: "NodeVolumeLimits",
    prepare(pod) {
      const podVolumes = collectVolumeDrivers(pod);
      if (podVolumes.size === 0) return undefined;
      const requiredDrivers = [...podVolumes.values()].filter(
        (name) => drivers.byKey(name)?.spec.preventPodSchedulingIfMissing,
      );
      return ({ node, pods }) => {
        const nodeName = node.metadata.name;
        const missingDriver = requiredDrivers.find(
          (driver) => !csiNodes.byKey(nodeName)?.spec.drivers?.some(({ name }) => name === driver),
        );
        if (missingDriver !== undefined)
          return {
            reasons: [`${missingDriver} CSI driver is not installed on the node`],
            isResolvableByPreemption: true,
          };
        const limits = new Map(
          csiNodes
            .byKey(nodeName)
            ?.spec.drivers?.flatMap(({ name, allocatable }) =>
              allocatable?.count === undefined ? [] : [[name, allocatable.count]],
            ),
        );
        if (![...podVolumes.values()].some((driver) => limits.has(driver))) return undefined;
        const nodeVolumes = new Map<string, string>();
        for (const other of pods) if (!isPodTerminal(other)) collectVolumeDrivers(other, nodeVolumes);
        for (const { spec } of attachments.list()) {
          const csi = volumes.byKey(spec.source.persistentVolumeName ?? "")?.spec.csi;
          if (spec.nodeName === nodeName && csi)
            nodeVolumes.set(attachedVolumeName(csi.driver, csi.volumeHandle), csi.driver);
        }
        const countOf = (driver: string, volumeDrivers: Iterable<string>) =>
          [...volumeDrivers].filter((each) => each === driver).length;
        const exceedsLimit = [...limits].some(([driver, limit]) => {
          const newVolumes = [...podVolumes].flatMap(([name, volumeDriver]) =>
            volumeDriver === driver && !nodeVolumes.has(name) ? [volumeDriver] : [],
          );
          return newVolumes.length > 0 && newVolumes.length + countOf(driver, nodeVolumes.values()) > limit;
        });
        return exceedsLimit
          ? { reasons: ["node(s) exceed max volume count"], isResolvableByPreemption: true }
          : undefined;
      };
    },
  };
}

import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isPodTerminal } from "../pod_state.ts";
import { claimNamesOf } from "../storage/pod_claims.ts";
import type { PluginHost, SchedulerPlugin } from "./plugin.ts";

/**
 * Enforces the ReadWriteOncePod access mode: while one pod uses a claim with that mode, any other pod that requests the
 * claim is unschedulable.
 */
export function volumeRestrictions({ informers }: PluginHost): SchedulerPlugin {
  const claims = informers.of(persistentVolumeClaimKind);
  return {
    name: "VolumeRestrictions",
    prepare(pod, nodes) {
      const { namespace, uid } = pod.metadata;
      const exclusiveClaims = claimNamesOf(pod).filter((name) =>
        claims.get(namespace, name)?.spec.accessModes?.includes("ReadWriteOncePod"),
      );
      if (exclusiveClaims.length === 0) return undefined;
      const isTaken = nodes.some(({ pods }) =>
        pods.some(
          (other) =>
            other.metadata.namespace === namespace &&
            other.metadata.uid !== uid &&
            !isPodTerminal(other) &&
            claimNamesOf(other).some((name) => exclusiveClaims.includes(name)),
        ),
      );
      if (!isTaken) return undefined;
      const reason =
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod";
      return () => ({ reasons: [reason], isResolvableByPreemption: true });
    },
  };
}

/**
 * Detects a workload that would be pinned to one node while its volume is on another node, so that it could never
 * start. This is reported as a hazard: a risky change that the user must confirm.
 */

import { holderAnnotation, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathProvisioner } from "../../../wherry_api/storage/local_path.ts";
import { nodeNameOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { podTemplateOf, referencesObject } from "../../model/objects/usage.ts";
import { hostnameLabel, isActive, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

const pinnedNodeOf = (workload: LiveObject | undefined) =>
  workload && podTemplateOf(workload.object)?.spec.nodeSelector?.[hostnameLabel];

/**
 * Returns the node that stores the PVC's data, if the volume is node-local. The node is read from a pod or from the
 * PVC, because most users may not read PersistentVolumes.
 */
function nodeOfClaim({ object: claim }: LiveObject, objects: readonly LiveObject[]): unknown {
  const annotations = claim.metadata?.annotations ?? {};
  const provisioner = annotations[volumeAnnotations.provisioner];
  if (provisioner !== localPathProvisioner && provisioner !== replicatedDriver) return imageVolumeOf(claim)?.node;
  const podNode = objects
    .filter((one) => isKind(one, "Pod") && isActive(one) && referencesObject(one.object, claim))
    .map(({ object }) => nodeNameOf(object))
    .find(Boolean);
  // The selected node is only a replicated volume's first holder.
  return provisioner === replicatedDriver
    ? (annotations[holderAnnotation] ?? podNode)
    : (podNode ?? annotations[volumeAnnotations.selectedNode]);
}

export function volumeOnOtherNodeHazards({
  observed: { objects },
  bundle,
  manifestsToApply,
  liveOf,
}: Comparison): Hazard[] {
  const claims = objects.filter((one) => isKind(one, "PersistentVolumeClaim"));
  return manifestsToApply.filter(isTopLevelWorkload).flatMap((manifest) => {
    const targetNode = pinnedNodeOf(manifest);
    if (targetNode === undefined || targetNode === pinnedNodeOf(liveOf(manifest))) return [];
    const claimLocations = claims
      .filter((claim) => claim.namespace === manifest.namespace && referencesObject(manifest.object, claim.object))
      .map((claim) => ({ claim, node: nodeOfClaim(claim, objects) }));
    // An "image volume" stores the VOLUME paths of a Dockerfile, and each replica has its own PVC for it. If one of
    // these PVCs is on the target node, the others may be elsewhere.
    const hasImageVolumeOnTarget = claimLocations.some(
      ({ claim, node }) => node === targetNode && imageVolumeOf(claim.object),
    );
    const remoteClaim = claimLocations.find(
      ({ claim, node }) => node && node !== targetNode && !(hasImageVolumeOnTarget && imageVolumeOf(claim.object)),
    );
    if (remoteClaim === undefined) return [];
    const message = `${manifest.name} would have to run on the server ${targetNode}, and could not start, because the claim ${remoteClaim.claim.name} is on ${remoteClaim.node}`;
    // A volume cannot move while its workload is pinned to the node that it is on.
    const move =
      pinnedNodeOf(liveOf(manifest)) === undefined
        ? "first use wherry volume move"
        : "go ahead, and then use wherry volume move, or wherry volume promote if that node is lost";
    const remedy =
      bundle.project === undefined
        ? `Select the server ${remoteClaim.node}, or ${move}`
        : `Bind mounts and ports with a host IP tie a service to the server that deploys it. Deploy on ${remoteClaim.node}, or ${move}`;
    return [hazard("data", [manifest.name, "node"], message, remedy)];
  });
}

import { keyOf } from "../../client/object.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { matchesNodeTerm } from "../../kinds/core/pod/node_fit.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { compareQuantities } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isReplicated, replicaAnnotation, replicaRecordOf, whyNotMountable } from "../../kinds/storage/replicated.ts";
import { type StorageClass, storageClassKind, type TopologySelectorTerm } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { isRelocating } from "../../kinds/storage/volume_hold.ts";
import type { ObservedPod } from "../pod_state.ts";
import { claimNameOf, claimNamesOf } from "../storage/pod_claims.ts";
import {
  bestVolume,
  type Claim,
  hasAnnotation,
  requestedStorageOf,
  type StoredVolume,
  storageClassNameOf,
} from "../storage/volume_match.ts";
import { ClaimBindingWaiter } from "./claim_binding_waiter.ts";
import type { NodeView } from "./node_view.ts";
import type { FilterFailure, PluginHost, Reservation, SchedulerPlugin } from "./plugin.ts";
import { StorageCapacity } from "./storage_capacity.ts";

/** How the pod's unbound claims would be satisfied on one node. */
interface Plan {
  readonly bind: readonly { readonly claim: Claim; readonly volume: StoredVolume }[];
  readonly provision: readonly Claim[];
}

const filterFailure = (reason: string): FilterFailure => ({ reasons: [reason], isResolvableByPreemption: false });

/**
 * Restricts a pod to nodes that can access its volumes. Each WaitForFirstConsumer claim is matched to an available
 * volume, or provisioned for the chosen node. The pod is bound only after all of its claims are bound.
 */
export function volumeBinding(host: PluginHost): SchedulerPlugin {
  const { client, informers, clock } = host;
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const classes = informers.of(storageClassKind);
  const bindingWaiter = new ClaimBindingWaiter({ claims, clock });
  const capacity = new StorageCapacity(informers, () => host.retry(usesClaims));
  /**
   * Maps each reserved volume's name to the UID of the pod that reserved it. A volume is reserved while its binding is
   * in progress, because the informer caches do not show that binding yet.
   */
  const reservedVolumes = new Map<string, string>();
  /** The pod that was last passed to `prepare`, with a function that returns its plan for a node. Used by `reserve`. */
  let preparedPod: { readonly uid: string; readonly planForNode: (nodeName: string) => Plan | undefined } | undefined;

  const usesClaims = (pod: ObservedPod) => claimNamesOf(pod).length > 0;
  const retryPodsUsingClaim = ({ metadata }: Claim) =>
    host.retry((pod) => pod.metadata.namespace === metadata.namespace && claimNamesOf(pod).includes(metadata.name));
  claims.on({
    add: retryPodsUsingClaim,
    update: (claim, old) => {
      if (isBound(claim) !== isBound(old) || claim.spec.storageClassName !== old.spec.storageClassName)
        retryPodsUsingClaim(claim);
    },
  });
  volumes.on({
    add: () => host.retry(usesClaims),
    update: (volume, old) => {
      if (isRelocating(old) && !isRelocating(volume)) host.retry(usesClaims, { skipBackoff: true });
      const replicationStateOf = ({ metadata }: StoredVolume) => metadata.annotations?.[replicaAnnotation];
      if (volume.status.phase === old.status.phase && replicationStateOf(volume) === replicationStateOf(old)) return;
      // If a replicated volume has just become usable after a failover, retry the pods without back-off. They failed to
      // schedule at each step of the failover, so their back-off has grown, and waiting for it would prolong the
      // outage.
      host.retry(usesClaims, { skipBackoff: isMountableOnHolder(volume) && !isMountableOnHolder(old) });
    },
  });
  classes.on({ add: () => host.retry(usesClaims), update: () => host.retry(usesClaims) });

  /**
   * Plans how to bind or provision each unbound claim on one node. `unbound` is sorted smallest first, so that small
   * claims take the smallest volumes that fit.
   */
  const planFor = (unbound: readonly Claim[], view: NodeView): Plan | FilterFailure => {
    const taken = new Set(reservedVolumes.keys());
    const bind: { claim: Claim; volume: StoredVolume }[] = [];
    const provision: Claim[] = [];
    for (const claim of unbound) {
      const selectedNode = claim.metadata.annotations?.[volumeAnnotations.selectedNode];
      const volume =
        selectedNode === undefined
          ? bestVolume(claim, volumes.list(), {
              excludedVolumeNames: taken,
              isAccessible: (each) => isAccessibleFrom(each, view.node),
            })
          : undefined;
      const storageClass = classes.get(undefined, storageClassNameOf(claim));
      if (volume !== undefined) {
        taken.add(volume.metadata.name);
        bind.push({ claim, volume });
      } else if (selectedNode === view.node.metadata.name) provision.push(claim);
      else if (selectedNode !== undefined || storageClass === undefined || !canProvision(storageClass, view))
        return filterFailure("node(s) didn't find available persistent volumes to bind");
      else if (!capacity.hasCapacityFor(claim, storageClass, view))
        return filterFailure("node(s) did not have enough free storage");
      else provision.push(claim);
    }
    return { bind, provision };
  };

  const prepare: SchedulerPlugin["prepare"] = (pod, nodes) => {
    const { namespace } = pod.metadata;
    const bound: Claim[] = [];
    const unbound: Claim[] = [];
    for (const volume of pod.spec.volumes ?? []) {
      const claimName = claimNameOf(pod.metadata.name, volume);
      if (claimName === undefined) continue;
      const claim = claims.get(namespace, claimName);
      const rejection = rejectionOf(claim, claimName, pod, volume.ephemeral !== undefined);
      if (claim === undefined || rejection !== undefined) return { rejection: rejection ?? "" };
      if (isBound(claim)) bound.push(claim);
      else if (
        claim.spec.volumeName ||
        classes.get(undefined, storageClassNameOf(claim))?.volumeBindingMode !== "WaitForFirstConsumer"
      )
        return { rejection: "pod has unbound immediate PersistentVolumeClaims" };
      else unbound.push(claim);
    }
    if (bound.length + unbound.length === 0) return undefined;
    unbound.sort((a, b) => compareQuantities(requestedStorageOf(a), requestedStorageOf(b)));
    preparedPod = {
      uid: pod.metadata.uid,
      planForNode: (nodeName) => {
        const view = nodes.find(({ node }) => node.metadata.name === nodeName);
        const plan = view && planFor(unbound, view);
        return plan && "bind" in plan ? plan : undefined;
      },
    };
    return (view) => {
      for (const claim of bound) {
        const volume = volumes.get(undefined, claim.spec.volumeName ?? "");
        if (volume === undefined)
          return filterFailure("node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)");
        if (isRelocating(volume)) return filterFailure("node(s) unavailable while a volume is being moved");
        const why = whyReplicatedVolumeIsUnusable(volume, view.node);
        if (why !== undefined) return filterFailure(`node(s) cannot use the replicated volume, because ${why}`);
        if (!isAccessibleFrom(volume, view.node)) return filterFailure("node(s) had volume node affinity conflict");
      }
      const plan = planFor(unbound, view);
      return "bind" in plan ? undefined : plan;
    };
  };

  const reserve = (pod: ObservedPod, nodeName: string): Reservation | undefined => {
    const plan = preparedPod?.uid === pod.metadata.uid ? preparedPod.planForNode(nodeName) : undefined;
    if (plan === undefined || plan.bind.length + plan.provision.length === 0) return undefined;
    const names = plan.bind.map(({ volume }) => volume.metadata.name);
    for (const name of names) reservedVolumes.set(name, pod.metadata.uid);
    const release = () => {
      for (const name of names) if (reservedVolumes.get(name) === pod.metadata.uid) reservedVolumes.delete(name);
    };
    return {
      release,
      async preBind(signal) {
        const claimsToProvision = await Promise.all(plan.provision.map((claim) => selectNode(claim, nodeName)));
        await Promise.all(plan.bind.map(({ claim, volume }) => preBindVolume(volume, claim)));
        const plannedClaims = [...plan.bind.map(({ claim }) => claim), ...claimsToProvision];
        await bindingWaiter.waitUntilBound(plannedClaims, signal);
        // Check the node affinity again, because a claim may have been bound to a different volume than planned, or
        // provisioned on another node.
        await Promise.all(plannedClaims.map((claim) => checkNodeAffinity(claim, nodeName)));
        release();
      },
    };
  };

  const checkNodeAffinity = async ({ metadata }: Claim, nodeName: string) => {
    const { spec } = await client.get(persistentVolumeClaimKind, metadata);
    const volume = await client.get(persistentVolumeKind, { name: spec.volumeName ?? "" });
    const node = informers.of(nodeKind).get(undefined, nodeName);
    if (node === undefined || !isAccessibleFrom(volume, node))
      throw new Error(`binding volumes: pv "${volume.metadata.name}" node affinity doesn't match node "${nodeName}"`);
  };

  /** Pre-binds the volume to the claim. The volume binder completes the binding. */
  const preBindVolume = async (volume: StoredVolume, claim: Claim) => {
    const { namespace = "", name, uid, resourceVersion } = claim.metadata;
    if (volume.spec.claimRef?.uid === uid) return;
    const { apiVersion, kind } = persistentVolumeClaimKind;
    const copy = mutableCopy(volume);
    if (volume.spec.claimRef === undefined)
      copy.metadata.annotations = { ...copy.metadata.annotations, [volumeAnnotations.boundByController]: "yes" };
    copy.spec.claimRef = { apiVersion, kind, namespace, name, uid, resourceVersion };
    await client.update(persistentVolumeKind, copy);
  };

  /** Sets the selected-node annotation, which tells the provisioner where to create the volume. */
  const selectNode = async (claim: Claim, nodeName: string): Promise<Claim> => {
    if (claim.metadata.annotations?.[volumeAnnotations.selectedNode] === nodeName) return claim;
    const copy = mutableCopy(claim);
    copy.metadata.annotations = { ...copy.metadata.annotations, [volumeAnnotations.selectedNode]: nodeName };
    return client.update(persistentVolumeClaimKind, copy);
  };

  return { name: "VolumeBinding", prepare, reserve };
}

/**
 * Returns why the node cannot mount a replicated volume (a volume that Wherry copies between nodes), or undefined if it
 * can. Such a volume has no node affinity. Instead, an annotation on the volume names the node that may mount it.
 */
function whyReplicatedVolumeIsUnusable(volume: StoredVolume, node: Observed<Node>): string | undefined {
  return isReplicated(volume) ? whyNotMountable(replicaRecordOf(volume), node.metadata.name) : undefined;
}

/** Whether a replicated volume can be mounted on its holder, the node that serves it. */
function isMountableOnHolder(volume: StoredVolume): boolean {
  const record = replicaRecordOf(volume);
  return record !== undefined && whyNotMountable(record, record.holder) === undefined;
}

function isAccessibleFrom(volume: StoredVolume, node: Observed<Node>): boolean {
  if (whyReplicatedVolumeIsUnusable(volume, node) !== undefined) return false;
  const terms = volume.spec.nodeAffinity?.required?.nodeSelectorTerms;
  return terms === undefined || terms.some((term) => matchesNodeTerm(term, node));
}

function isBound(claim: Claim): boolean {
  return Boolean(claim.spec.volumeName) && hasAnnotation(claim, volumeAnnotations.bindCompleted);
}

/** Why the claim makes the pod unschedulable on every node, or undefined. */
function rejectionOf(
  claim: Claim | undefined,
  name: string,
  pod: ObservedPod,
  isEphemeral: boolean,
): string | undefined {
  if (claim === undefined)
    return isEphemeral
      ? `waiting for ephemeral volume controller to create the persistentvolumeclaim "${name}"`
      : `persistentvolumeclaim "${name}" not found`;
  const { metadata, spec, status } = claim;
  if (status.phase === "Lost")
    return `persistentvolumeclaim "${name}" bound to non-existent persistentvolume "${spec.volumeName ?? ""}"`;
  if (metadata.deletionTimestamp !== undefined) return `persistentvolumeclaim "${name}" is being deleted`;
  if (isEphemeral && !metadata.ownerReferences?.some(({ uid }) => uid === pod.metadata.uid))
    return `PVC ${keyOf(claim)} was not created for pod ${keyOf(pod)} (pod is not owner)`;
  return undefined;
}

function canProvision(storageClass: DeepReadonly<StorageClass>, view: NodeView): boolean {
  if (storageClass.provisioner.startsWith("kubernetes.io/")) return false;
  const topologies = storageClass.allowedTopologies ?? [];
  return topologies.length === 0 || topologies.some((term) => matchesTopology(term, view));
}

function matchesTopology(
  { matchLabelExpressions = [] }: DeepReadonly<TopologySelectorTerm>,
  { node }: NodeView,
): boolean {
  const labels = node.metadata.labels ?? {};
  return matchLabelExpressions.every(({ key, values }) => values.includes(labels[key] ?? ""));
}

/**
 * Restricts what agents can write, in addition to NodeRestriction. An agent may write only the volumes on its own disk.
 * It also must not be able to get other nodes' pods scheduled to itself, because it could then read their Secrets.
 *
 * For a replicated volume, the holder is the node with the primary copy, and the standby is the node with the replica.
 * A promotion makes another node the holder. A group is a set of volumes that fail over together.
 */

import type { AdmissionPlugin, AdmissionRequest } from "../../api/admission/admission.ts";
import { forbiddenObjectError } from "../../api/authorization.ts";
import { agentNameOf } from "../../api/rbac/node_authorizer.ts";
import type { NodeIndex } from "../../api/rbac/node_index.ts";
import { equalJson } from "../../api/registry/object.ts";
import type { Client, ObjectName } from "../../client/client.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { CSIStorageCapacity } from "../../kinds/storage/csi_storage_capacity.ts";
import {
  isReplicated,
  type ReplicaRecord,
  replicaAnnotation,
  replicaRecordOf,
} from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { holdAnnotation } from "../../kinds/storage/volume_hold.ts";
import { roamingAnnotation } from "../../node/network/node_routes.ts";
import { unfinishedSetupAnnotation } from "../../wherry_api/deploy/database_setup.ts";
import {
  declaredTaintsAnnotation,
  declaredTaintsOf,
  remainingDeclarations,
} from "../../wherry_api/node/declared_taints.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { deletableHostPath } from "../../wherry_api/storage/local_path.ts";
import { type AddressesInUse, addressProblem } from "../records/addresses.ts";
import type { AgentRegistry } from "./registry.ts";

export interface AgentRestrictionOptions extends Pick<AddressesInUse, "serverName" | "clusterCidrs"> {
  /** The source addresses of the agent's tunnels to this server. */
  readonly tunnelAddresses: (agent: string) => readonly string[];
  readonly registry: Pick<AgentRegistry, "get">;
  readonly index: NodeIndex;
  /** Returns a client with administrator rights. */
  readonly client: () => Client;
}

type Volume = Observed<PersistentVolume>;
type Claim = Observed<PersistentVolumeClaim>;
/**
 * Why the request is rejected, or undefined if it is allowed. The text follows the agent's name in the error, as in
 * `agent "a" cannot delete claims`.
 */
type Problem = string | undefined;

const hostnameLabel = "kubernetes.io/hostname";

/**
 * Returns the request's new and old object. Safe cast: both were validated against the schema of the request's kind.
 */
const objectsOf = <T extends KubeObject>({ object, old }: AdmissionRequest) =>
  [object, old] as unknown as readonly [object: Observed<T> | undefined, old: Observed<T> | undefined];

export class AgentRestriction implements AdmissionPlugin {
  readonly name = "AgentRestriction";
  readonly #options: AgentRestrictionOptions;

  constructor(options: AgentRestrictionOptions) {
    this.#options = options;
  }

  /**
   * Keeps the declared-taints annotation, which lists the taints that the agent may remove, in sync with the Node's
   * taints. If a write removes a listed taint from the spec, this method removes that taint from the annotation. This
   * applies to writes by all users, not only by agents.
   */
  mutate(request: AdmissionRequest): void {
    const { kind, object, identity } = request;
    if (kind.plural !== "nodes" || kind.group !== "") return;
    const annotations = object?.metadata.annotations;
    const [node, old] = objectsOf<Node>(request);
    if (node === undefined || annotations?.[declaredTaintsAnnotation] === undefined) return;
    const remaining = remainingDeclarations(node, agentNameOf(identity) === undefined ? old : undefined);
    if (remaining.length === 0) delete annotations[declaredTaintsAnnotation];
    else if (remaining.length < declaredTaintsOf(node).length) annotations[declaredTaintsAnnotation] = remaining.join();
  }

  validate(request: AdmissionRequest): Promise<void> | undefined {
    const agent = agentNameOf(request.identity);
    return agent === undefined ? undefined : this.#validate(agent, request);
  }

  async #validate(agent: string, request: AdmissionRequest): Promise<void> {
    const problem = await this.#problem(agent, request);
    if (problem === undefined) return;
    const { group, plural } = request.kind;
    throw forbiddenObjectError({ group, resource: plural }, request.name, `agent "${agent}" ${problem}`);
  }

  #problem(agent: string, request: AdmissionRequest): Problem | Promise<Problem> {
    switch (`${request.kind.group}/${request.kind.plural}`) {
      case "/nodes":
        return this.#nodeProblem(agent, ...objectsOf<Node>(request));
      case "/persistentvolumes": {
        const [volume, old] = objectsOf<PersistentVolume>(request);
        if (old === undefined) return volume && this.#newVolumeProblem(agent, volume);
        return volumeProblem(agent, volume, old) ?? this.#groupProblem(agent, volume, old);
      }
      case "/persistentvolumeclaims":
        return this.#claimProblem(agent, request.subresource, ...objectsOf<PersistentVolumeClaim>(request));
      case "storage.k8s.io/csistoragecapacities": {
        const ownTopology = { matchLabels: { [hostnameLabel]: agent } };
        const isOwn = objectsOf<CSIStorageCapacity>(request).every(
          (item) => !item || equalJson(item.nodeTopology, ownTopology),
        );
        return isOwn && request.name.endsWith(`-${agent}`) ? undefined : "can only report its own storage capacity";
      }
      case "apps/deployments": {
        const [updated, old] = objectsOf<Deployment>(request).map(
          (item) => item && [writableMetadata(item), { ...item.spec, strategy: null }],
        );
        return equalJson(updated, old) ? undefined : "can only change the strategy of a Deployment";
      }
      case "certificates.k8s.io/certificatesigningrequests":
        // A certificate issued through a CSR would remain valid after the agent is removed.
        return "cannot request other certificates than its own";
      default:
        return undefined;
    }
  }

  async #nodeProblem(agent: string, node: Observed<Node> | undefined, old: Observed<Node> | undefined) {
    const hostname = node?.metadata.labels?.[hostnameLabel];
    // Local volumes select their node by this label.
    if (hostname !== undefined && hostname !== agent && hostname !== old?.metadata.labels?.[hostnameLabel])
      return `can only set the label ${hostnameLabel} to its own name`;
    const podCidr = this.#options.registry.get(agent)?.podCidr;
    if (node?.spec?.podCIDR !== old?.spec?.podCIDR && node?.spec?.podCIDR !== podCidr)
      return `can only use the pod CIDR ${podCidr}`;
    const problem = await this.#addressesProblem(agent, node, old);
    if (problem !== undefined || old !== undefined) return problem;
    // The Node is being created, so check that no other Node has taken its pod CIDR meanwhile.
    const { items } = await this.#options.client().list(nodeKind);
    const conflictingNode = items.find(({ metadata, spec }) => metadata.name !== agent && spec.podCIDR === podCidr)
      ?.metadata.name;
    return (
      conflictingNode &&
      `has the pod CIDR ${podCidr}, which node "${conflictingNode}" uses: remove this agent, and join it again`
    );
  }

  /**
   * Checks only the addresses that this write adds. A heartbeat therefore needs no lookups, and cannot be rejected
   * because another object has started to use one of the node's addresses.
   */
  async #addressesProblem(agent: string, node: Observed<Node> | undefined, old: Observed<Node> | undefined) {
    const oldAddresses = old?.status?.addresses ?? [];
    const added = (node?.status?.addresses ?? []).filter(
      (item) => !oldAddresses.some((known) => equalJson(known, item)),
    );
    if (added.length === 0) return undefined;
    const { client, registry, tunnelAddresses, serverName, clusterCidrs } = this.#options;
    const [nodes, services] = await Promise.all([client().list(nodeKind), client().list(serviceKind)]);
    const tunnelSources = tunnelAddresses(agent);
    const addressesInUse: AddressesInUse = {
      serverName,
      clusterCidrs,
      tunnelSourceAddresses: tunnelSources.length > 0 ? tunnelSources : [registry.get(agent)?.host?.address ?? ""],
      otherNodes: nodes.items
        .filter(({ metadata }) => metadata.name !== agent)
        .map(({ metadata, status }) => ({
          name: metadata.name,
          addresses: status.addresses ?? [],
          // A "roaming" node may be behind NAT, so its source address can differ from its Node addresses.
          roamingSourceAddress:
            metadata.annotations?.[roamingAnnotation] === "true"
              ? registry.get(metadata.name)?.host?.address
              : undefined,
        })),
      serviceAddresses: services.items.flatMap(({ spec }) => spec.externalIPs ?? []),
    };
    for (const nodeAddress of added) {
      const problem = addressProblem(nodeAddress, addressesInUse);
      if (problem !== undefined)
        return `cannot use the address ${nodeAddress.address}, because ${problem}: check ${nodeAddress.type === "ExternalIP" ? "--node-external-ip" : "--node-ip"}`;
    }
    return undefined;
  }

  async #newVolumeProblem(agent: string, volume: Volume): Promise<Problem> {
    const { csi, claimRef: { namespace = "", name = "", uid } = {} } = volume.spec;
    // Reject Secret references, because an agent is allowed to read the Secrets that its volumes refer to.
    const hasSecret = Object.keys(csi ?? {}).some((field) => field.endsWith("SecretRef"));
    const hasHoldAnnotation = volume.metadata.annotations?.[holdAnnotation] !== undefined;
    const isOwn = isStoredOn(agent, volume) && (imageVolumeOf(volume)?.node ?? agent) === agent;
    if (!isOwn || hasHoldAnnotation || hasSecret || namespace === "" || name === "")
      return "can only create volumes on its own disk, each for a claim";
    const { standby, requested, group, promotion } = replicaRecordOf(volume) ?? {};
    if ((standby ?? requested ?? group ?? promotion) !== undefined)
      return "can only create a replicated volume without a standby, a group or a promotion";
    const claim = await this.#find(persistentVolumeClaimKind, { namespace, name });
    if (claim !== undefined && claim.metadata.uid === uid && selectedNodeOf(claim) === agent) return undefined;
    // There is one case in which a volume may be created before its claim: a Compose service runs on this agent, and
    // the volume stores a path that the service's image declares with VOLUME.
    const service = imageVolumeOf(volume)?.service ?? "";
    const isForImageVolumePath =
      name.startsWith(`${service}.`) && this.#options.index.runsComposeService(agent, namespace, service);
    return claim === undefined && isForImageVolumePath
      ? undefined
      : "can only create volumes for claims that were scheduled to it";
  }

  /**
   * Checks changes to a replicated volume's group and promotion. `promotion.followers` lists the group's other volumes,
   * and the leader promotes all of them. An agent therefore must not be able to list another node's volumes there.
   */
  async #groupProblem(agent: string, volume: Volume | undefined, old: Volume): Promise<Problem> {
    const before = replicaRecordOf(old);
    const after = volume && replicaRecordOf(volume);
    if (before === undefined || after === undefined) return undefined;
    // The group and the followers may be dropped, because that gives the agent no other volume.
    if (after.group !== undefined && !equalJson(after.group, before.group))
      return "cannot choose the group of a replicated volume";
    const followers = after.promotion?.followers;
    if (after.holder === before.holder) {
      const isSamePromotion =
        after.epoch === before.epoch &&
        (after.state !== "Promoting" || before.state === "Promoting") &&
        (followers === undefined || equalJson(followers, before.promotion?.followers));
      return isSamePromotion ? undefined : "cannot promote itself";
    }
    for (const { volume: name } of followers ?? []) {
      const follower = before.group?.includes(name) ? await this.#find(persistentVolumeKind, { name }) : undefined;
      if (follower === undefined || !isStoredOn(agent, follower))
        return "can only hand over the volumes of the group that it holds";
    }
    return undefined;
  }

  async #claimProblem(
    agent: string,
    subresource: string | undefined,
    claim: Claim | undefined,
    old: Claim | undefined,
  ) {
    if (claim === undefined) return "cannot delete claims";
    const { namespace = "", name } = claim.metadata;
    if (old !== undefined && subresource === undefined) {
      const unmarked = (one: Claim) => {
        const metadata = writableMetadata(one);
        return [{ ...metadata, annotations: { ...metadata.annotations, [unfinishedSetupAnnotation]: "" } }, one.spec];
      };
      const isUsed = this.#options.index.anyPodUses(agent, namespace, ({ claims }) => claims.has(name));
      if ((isUsed || imageVolumeOf(old)?.node === agent) && equalJson(unmarked(claim), unmarked(old))) return undefined;
      const { [volumeAnnotations.selectedNode]: _, ...annotations } = old.metadata.annotations ?? {};
      const onlyClearsSelectedNode = equalJson(
        [writableMetadata(claim), claim.spec],
        [{ ...writableMetadata(old), annotations }, old.spec],
      );
      return selectedNodeOf(old) === agent && onlyClearsSelectedNode
        ? undefined
        : "can only hand a claim back to the scheduler";
    }
    if (old !== undefined && this.#options.index.anyPodUses(agent, namespace, ({ claims }) => claims.has(name)))
      return undefined;
    const { volumeName } = claim.spec;
    const volume = volumeName ? await this.#find(persistentVolumeKind, { name: volumeName }) : undefined;
    const reference = volume?.spec.claimRef;
    const isOwn = volume && isStoredOn(agent, volume) && reference?.namespace === namespace && reference.name === name;
    return isOwn ? undefined : "can only write the claims of the volumes on its own disk";
  }

  async #find<T extends KubeObject>(kind: Kind<T>, name: ObjectName): Promise<Observed<T> | undefined> {
    try {
      return await this.#options.client().get(kind, name);
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }
}

/** Checks an update or deletion of a PersistentVolume. `volume` is undefined for a deletion. */
function volumeProblem(agent: string, volume: Volume | undefined, old: Volume): Problem {
  if (volume === undefined) {
    const isReleased = old.status.phase === "Released" || old.metadata.deletionTimestamp !== undefined;
    // A hostPath volume under /tmp is not tied to a node, so any node may reclaim it once it is released.
    const mayDelete = isStoredOn(agent, old) || (deletableHostPath(old) !== undefined && isReleased);
    return mayDelete && old.status.phase !== "Bound" ? undefined : "can only delete unbound volumes on its own disk";
  }
  const before = replicaRecordOf(old);
  const after = replicaRecordOf(volume);
  if (!isStoredOn(agent, old) && !isConflictReport(agent, before, after))
    return "can only change the volumes on its own disk";
  // Agents must not set `requested`, which asks for a promotion or a move. The leader acts on that field without
  // checking who wrote it.
  if (after?.requested !== undefined && !equalJson(after.requested, before?.requested))
    return "cannot request a promotion or a move";
  // An agent may swap the holder and the standby to complete a switchover, but may not name a new node. Only the leader
  // chooses a standby, because the standby receives the data and may later run the pods.
  const isHolderOrStandby = (node: string | undefined) =>
    node === undefined || node === before?.holder || node === before?.standby;
  if (!isHolderOrStandby(after?.holder) || !isHolderOrStandby(after?.standby))
    return "cannot choose the nodes of a replicated volume";
  const metadataOf = (item: Volume) => ({
    ...writableMetadata(item),
    annotations: { ...item.metadata.annotations, [replicaAnnotation]: "" },
  });
  if (!isStoredOn(agent, old) && !equalJson([metadataOf(volume), volume.spec], [metadataOf(old), old.spec]))
    return "can only report a conflict on another node's volume";
  // The hold annotation marks a move or restore in progress. Agents must not change it, for two reasons. While a volume
  // has the annotation, the API allows the volume's node to change. The annotation also contains pod manifests, and
  // those pods are later created with an administrator's rights.
  if (volume.metadata.annotations?.[holdAnnotation] !== old.metadata.annotations?.[holdAnnotation])
    return "cannot change the hold on a volume";
  // A move or a conversion reads an image's volume on the node that its annotation names.
  if (![undefined, agent, imageVolumeOf(old)?.node].includes(imageVolumeOf(volume)?.node))
    return "cannot assign a volume to another node";
  const isSpecSameExceptCapacity = equalJson({ ...volume.spec, capacity: null }, { ...old.spec, capacity: null });
  return isSpecSameExceptCapacity ? undefined : "can only change the capacity and the metadata of a volume";
}

/**
 * Whether the update only sets the state to Conflict, and comes from the standby or from the node that was requested as
 * the next holder. Other nodes may not report a conflict, because a conflict stops pods from starting.
 */
function isConflictReport(agent: string, before: ReplicaRecord | undefined, after: ReplicaRecord | undefined): boolean {
  if (before === undefined || after?.state !== "Conflict") return false;
  if (before.standby !== agent && before.requested?.node !== agent) return false;
  const { state, reason, sequence, since } = after;
  const expectedRecord = { ...before, state, reason, sequence, since, requested: undefined, copiedAt: undefined };
  return equalJson(JSON.parse(JSON.stringify(expectedRecord)), after);
}

/** Whether the volume's data is on the node, and no other node can mount it. */
function isStoredOn(nodeName: string, volume: Volume): boolean {
  if (isReplicated(volume)) return replicaRecordOf(volume)?.holder === nodeName;
  const ownNodeTerms = [{ matchExpressions: [{ key: hostnameLabel, operator: "In", values: [nodeName] }] }];
  return (
    volume.spec.local !== undefined && equalJson(volume.spec.nodeAffinity?.required?.nodeSelectorTerms, ownNodeTerms)
  );
}

const selectedNodeOf = ({ metadata }: Claim) => metadata.annotations?.[volumeAnnotations.selectedNode];

/** The metadata that a client can set. */
function writableMetadata({ metadata }: Claim | Volume | Observed<Deployment>) {
  const { labels = {}, annotations = {}, finalizers = [], ownerReferences = [] } = metadata;
  return { labels, annotations, finalizers, ownerReferences };
}

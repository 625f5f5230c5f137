import type { Client } from "../../client/client.ts";
import { needsFencing } from "../../data/volumes/fencing/lease.ts";
import { claimKeyOfVolume, claimKeysOfPod, isMovableComposePod } from "../../data/volumes/groups/volume_pods.ts";
import { displayNameOf, type GroupMember, toGroupMember } from "../../data/volumes/replication/groups.ts";
import { whyCannotSwitch } from "../../data/volumes/replication/plan.ts";
import { isReady } from "../../health/diagnosis/pod_view.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { appKeyOf, appsWithFailover } from "../../wherry_api/deploy/failover.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";

async function readObjects(client: Client, nodeName: string) {
  const ofApps = { labelSelector: composeProjectLabel };
  const [node, nodes, pods, deployments, claims, volumes] = await Promise.all([
    client.get(nodeKind, { name: nodeName }),
    client.listAll(nodeKind).then(({ items }) => items),
    client.listAll(podKind, { fieldSelector: `spec.nodeName=${nodeName}` }).then(({ items }) => items),
    client.listAll(deploymentKind, ofApps).then(({ items }) => items),
    client.listAll(persistentVolumeClaimKind, ofApps).then(({ items }) => items),
    client.listAll(persistentVolumeKind).then(({ items }) => items),
  ]);
  return { node, nodes, pods, deployments, claims, volumes };
}

const stateOf = ({ metadata: { name }, spec, status }: Observed<Node>) => ({
  name,
  isReady: status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true,
  isCordoned: spec.unschedulable === true,
});
const controllerOf = ({ metadata }: Observed<Pod>) => metadata.ownerReferences?.find((one) => one.controller)?.kind;
export const isOfJob = (pod: Observed<Pod>) => controllerOf(pod) === "Job";
/** A DaemonSet or a static pod would come back on this node, and a pod without a controller would be gone. */
const isReplaceable = (pod: Observed<Pod>) => ![undefined, "DaemonSet", "Node"].includes(controllerOf(pod));
const mounts = (pod: Observed<Pod>, { volume }: GroupMember) =>
  claimKeysOfPod(pod).includes(claimKeyOfVolume(volume) ?? "");

/** What the drain of a node still has to do, by the cluster's objects at one moment. */
export class DrainView {
  readonly node: Observed<Node>;
  /** The pods that have a volume with failover, or belong to an app with failover and have no data. */
  readonly podsToDelete: readonly Observed<Pod>[];
  readonly #objects: Awaited<ReturnType<typeof readObjects>>;
  readonly #replicated: readonly GroupMember[];
  readonly #withFailover: readonly GroupMember[];
  readonly #held: readonly GroupMember[];

  static async read(client: Client, nodeName: string): Promise<DrainView> {
    return new DrainView(await readObjects(client, nodeName));
  }

  private constructor(objects: Awaited<ReturnType<typeof readObjects>>) {
    const { name } = objects.node.metadata;
    this.node = objects.node;
    this.#objects = objects;
    this.#replicated = objects.volumes.flatMap((volume) => toGroupMember(volume) ?? []);
    this.#withFailover = this.#replicated.filter(({ volume }) => needsFencing(volume));
    this.#held = this.#withFailover.filter(({ record }) => record.holder === name);
    const apps = appsWithFailover(objects);
    const hasOtherNode = objects.nodes.map(stateOf).some((one) => one.name !== name && one.isReady && !one.isCordoned);
    this.podsToDelete = objects.pods.filter((pod) =>
      isMovableComposePod(pod)
        ? hasOtherNode && apps.has(appKeyOf(pod) ?? "")
        : isReplaceable(pod) && this.#held.some((member) => mounts(pod, member)),
    );
  }

  /** Whether the node has a pod, a volume or a copy with failover. */
  get hasFailover(): boolean {
    return this.podsToDelete.length + this.#held.length + this.#copies.length > 0;
  }

  get isArmedStandby(): boolean {
    return this.#copies.some(({ record }) => record.armed);
  }

  /** Whether a switchover from this node is running, or is about to. */
  get isMovingVolumes(): boolean {
    const isTakenOver = ({ record }: GroupMember) =>
      record.state === "Promoting" && record.promotion?.from === this.node.metadata.name;
    return this.#withFailover.some(isTakenOver) || this.#held.some((one) => this.#whyStays(one) === undefined);
  }

  /** Why the volumes of these pods would not move at once if the pods were deleted. */
  whyCannotMove(pods: readonly Observed<Pod>[]): string | undefined {
    for (const member of this.#held) {
      const reason = pods.some((pod) => mounts(pod, member)) ? this.#whyStays(member) : undefined;
      if (reason !== undefined) return `the volume ${displayNameOf(member)} stays: ${reason}`;
    }
    return undefined;
  }

  /** Returns one pod of each service that works now, and has no ready replica on another node. */
  podsToHoldFor(pods: readonly Observed<Pod>[]): Observed<Pod>[] {
    const serving = pods.filter((pod) => isReady(pod) && pod.metadata.deletionTimestamp === undefined);
    return [...Map.groupBy(serving, (pod) => composeServiceOf(pod)?.service)].flatMap(([name, replicas]) => {
      const deployment = this.#objects.deployments.find(
        ({ metadata }) => metadata.name === name && metadata.namespace === replicas[0]?.metadata.namespace,
      );
      return replicas.length < (deployment?.status.readyReplicas ?? 0) ? [] : replicas.slice(0, 1);
    });
  }

  get #copies(): GroupMember[] {
    return this.#withFailover.filter(({ record }) => record.standby === this.node.metadata.name);
  }

  #whyStays({ name, record }: GroupMember): string | undefined {
    const { pods, nodes } = this.#objects;
    const group = this.#replicated.filter((one) => (record.group ?? [name]).includes(one.name));
    const user = pods.find((pod) => !this.podsToDelete.includes(pod) && group.some((one) => mounts(pod, one)));
    if (user !== undefined) return `the pod ${user.metadata.name} uses it, and would not be replaced`;
    const members = group.map((one) => ({ ...one, isOnHold: holdOf(one.volume) !== undefined }));
    const standby = nodes.map(stateOf).find((one) => one.name === record.standby);
    return whyCannotSwitch(members, standby, record.standbyObstacle);
  }
}

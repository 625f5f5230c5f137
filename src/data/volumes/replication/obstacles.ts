/**
 * Decides whether a group's workloads would start on a node. The leader, and through it deploys and `status`, and
 * `drain`, `volume move` and `volume promote` all ask here. Only images need I/O, in `../groups/images.ts`.
 */

import { type Group, type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { pinnedNodeOf, type Workload } from "../../../cluster/inventory/workloads.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { hostReportOf } from "../../../wherry_api/node/host_report.ts";
import { isRuntimeDown } from "../../../wherry_api/node/runtime_down.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { type ReplicaGroup, replicaGroupOf } from "./groups.ts";

type GroupContents = Pick<Group, "items" | "workloads">;

export interface Obstacle {
  readonly cause: string;
  readonly remedy: string;
  /** The Compose service that is tied to another node. */
  readonly tiedService?: string;
  /** Set if the only obstacle is this data, which is not replicated. */
  readonly dataLeftBehind?: readonly Item[];
}

export const obstacleText = ({ cause, remedy }: Obstacle): string => `${cause}. ${remedy}`;

/**
 * Returns the group as it would start: a terminating pod gives way to its controller's template. Otherwise a pod on a
 * lost node, which never finishes terminating, would hide a change that removes an obstacle.
 */
export function groupAsItWouldStart(input: InventoryInput, volumeName: string): ReplicaGroup {
  const pods = input.pods?.filter(
    ({ metadata: { deletionTimestamp, ownerReferences = [] } }) =>
      deletionTimestamp === undefined || !ownerReferences.some(({ kind }) => /^(Replica|Stateful)Set$/.test(kind)),
  );
  return replicaGroupOf(takeInventory({ ...input, pods }), volumeName);
}

/** `unschedulableReason` is the verdict of the scheduler's filters for the group and the node. */
export function obstacleOn(
  group: GroupContents,
  node: Observed<Node>,
  unschedulableReason: string | undefined,
): Obstacle | undefined {
  const { name } = node.metadata;
  const [tie] = group.workloads.flatMap((workload) => composeTie(workload, name) ?? hostPortTie(workload, node) ?? []);
  if (tie !== undefined) return tie;
  if (unschedulableReason !== undefined)
    return { cause: unschedulableReason, remedy: "Change the workload or the node" };
  return unreplicatedData(group, name);
}

/** Such a node still receives copies, so the volume's state does not show the problem. */
export const dockerObstacleOn = (node: Observed<Node>): Obstacle | undefined =>
  isRuntimeDown(node) ? { cause: `Docker is down on node ${node.metadata.name}`, remedy: "Start it" } : undefined;

const hostPortsOf = ({ spec }: Workload) =>
  [...(spec.initContainers ?? []), ...spec.containers].flatMap(({ ports = [] }) => ports.filter((one) => one.hostPort));

function composeTie(workload: Workload, nodeName: string): Obstacle | undefined {
  const { composeService, spec } = workload;
  const pinnedNode = pinnedNodeOf(spec) ?? nodeName;
  if (composeService === undefined || pinnedNode === nodeName) return undefined;
  const ports = hostPortsOf(workload).flatMap(({ hostIP, hostPort }) =>
    hostIP ? `the port ${hostIP}:${hostPort}` : [],
  );
  const mounts = (spec.volumes ?? []).flatMap(({ hostPath }) => (hostPath ? `the bind mount ${hostPath.path}` : []));
  const remedies = [
    ...(ports.length > 0 ? ["publish the port without a host IP or not at all"] : []),
    ...(mounts.length > 0 ? ["put the files into the image, a config or a replicated volume"] : []),
  ];
  return {
    cause: `${composeService.service} is tied to node ${pinnedNode} by ${[...ports, ...mounts].join(" and ") || "its placement or its devices"}`,
    remedy: `To let it run elsewhere, ${remedies.join(", and ") || "remove that setting"}`,
    tiedService: composeService.service,
  };
}

/** The scheduler knows neither the host's addresses nor the ports of its programs. */
function hostPortTie(workload: Workload, node: Observed<Node>): Obstacle | undefined {
  const report = hostReportOf(node);
  // On its own node, the listening program may be the pod itself.
  if (report === undefined || workload.pod?.spec.nodeName === node.metadata.name) return undefined;
  const nodeAddresses = (node.status.addresses ?? []).map(({ address }) => address);
  const prefix = `${workload.name} cannot run on node ${node.metadata.name}`;
  for (const { hostIP = "", hostPort, protocol = "TCP" } of hostPortsOf(workload)) {
    const isOnNodeAddress = ["", "0.0.0.0", ...nodeAddresses].includes(hostIP);
    if (isOnNodeAddress && report.ports.includes(`${hostPort}/${protocol}`))
      return { cause: `${prefix}: a program there uses the port ${hostPort}`, remedy: "Stop it, or use another port" };
    if (!isOnNodeAddress && !/^127\.|:/.test(hostIP) && !report.otherAddresses?.includes(hostIP))
      return { cause: `${prefix}: the node lacks the address ${hostIP}`, remedy: "Publish the port without a host IP" };
  }
  return undefined;
}

export function unreplicatedData({ items }: GroupContents, nodeName: string): Obstacle | undefined {
  const dataLeftBehind = items.filter(({ volume, node, path }) => {
    if (node === undefined || node === nodeName) return false;
    if (volume === undefined) return true;
    return replicaRecordOf(volume) === undefined && (path !== undefined || nodeOfVolume(volume) !== undefined);
  });
  const [item] = dataLeftBehind;
  if (item === undefined) return undefined;
  const imageVolume = item.volume && imageVolumeOf(item.volume);
  const subject =
    imageVolume === undefined
      ? `the same workload also uses ${item.title}`
      : `the image of ${imageVolume.service} also has the volume ${imageVolume.path}`;
  return {
    cause: `${subject}, which is not replicated and stays on node ${item.node}`,
    remedy:
      imageVolume === undefined
        ? "Keep that data in a replicated volume too"
        : `Mount a replicated volume at ${imageVolume.path}, or a tmpfs if it holds no data. After you have copied any files that you need, run "wherry delete pvc ${item.claim?.metadata.name} -n ${item.namespace}"`,
    dataLeftBehind,
  };
}

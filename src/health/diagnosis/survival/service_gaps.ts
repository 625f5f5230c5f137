/** Judges whether an app's services would start elsewhere, with their data and images, if their node were lost. */

import type { Group } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { pinnedNodeOf, workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  isReplicated,
  isUnprotected,
  replicaRecordOf,
  replicationParameters,
} from "../../../kinds/storage/replicated.ts";
import { type SurvivalGap, shortList } from "../../../wherry_api/cluster/survival.ts";
import type { ClusterApp } from "../apps.ts";
import { wherryCommand, whyCommand } from "../command_text.ts";
import { isReady, isSucceededOrDeleting } from "../pod_view.ts";

export interface ServiceInput {
  /** The nodes that are ready. */
  readonly nodes: readonly Observed<Node>[];
  readonly items: readonly Item[];
  /** Why the group would not start on the node. */
  readonly obstacleOn: (
    group: Pick<Group, "items" | "workloads">,
    node: Observed<Node>,
  ) => { readonly cause: string; readonly remedy: string } | undefined;
  /** Whether the pod's app has failover, which replaces the pod soon after its node is lost. */
  readonly movesWithApp: (pod: Observed<Pod>) => boolean;
  /** Whether the pod needs an image that no registry is known to have, and that no other server has. */
  readonly lacksImageElsewhere: (pod: Observed<Pod>) => boolean;
}

/** A pod that waits longer for its lost node does not count as moving. */
const maxTolerationSeconds = 60;

/** `failoverCommand` turns on the app's failover. It is undefined for an app that is not a Compose project. */
export function serviceGaps(
  services: readonly ClusterApp[],
  failoverCommand: string | undefined,
  input: ServiceInput,
): SurvivalGap[] {
  const gaps: SurvivalGap[] = [];
  const toMove: Mover[] = [];
  for (const service of services) {
    const pods = service.pods.filter((pod) => isReady(pod) && !isSucceededOrDeleting(pod));
    const [node, secondNode] = new Set(pods.flatMap(({ spec }) => spec.nodeName ?? []));
    if (node === undefined) {
      const remedy = whyCommand(`${service.typeName}/${service.name}`, service.namespace, service);
      gaps.push({ part: "service", problem: `${service.name} is not ready`, remedy });
    } else if (secondNode === undefined) toMove.push({ service, node, pods });
  }
  for (const [node, movers] of Map.groupBy(toMove, ({ node }) => node))
    gaps.push(...gapsOnNode(node, movers, failoverCommand, input));
  return gaps;
}

export const itemsUsedBy = (pods: readonly Observed<Pod>[], items: readonly Item[]): Item[] =>
  items.filter(
    ({ kind, node, coverage, workloads }) =>
      kind !== "dump" &&
      node !== undefined &&
      coverage.action !== "system" &&
      workloads.some(({ pod }) => pod !== undefined && pods.includes(pod)),
  );

/** A service whose ready pods are all on one node. */
interface Mover {
  readonly service: ClusterApp;
  readonly node: string;
  readonly pods: readonly Observed<Pod>[];
}

/** Stops at the first kind of gap, because its remedy usually closes the later ones too. */
function gapsOnNode(
  node: string,
  movers: readonly Mover[],
  failoverCommand: string | undefined,
  input: ServiceInput,
): SurvivalGap[] {
  const itemsOf = ({ pods }: Mover) => itemsUsedBy(pods, input.items);
  const items = [...new Set(movers.flatMap(itemsOf))];
  const data = dataGaps(node, items, failoverCommand);
  if (data.length > 0) return data;

  // A failover replaces the pods that use its volumes, whatever their tolerations.
  const slow = movers.filter(
    (mover) => itemsOf(mover).length === 0 && !mover.pods.every(input.movesWithApp) && !hasShortToleration(mover),
  );
  const isTied = ({ pods }: Mover) => pods.some(({ spec }) => pinnedNodeOf(spec) !== undefined);
  // A service that is tied to its node is an obstacle, which has its own remedy.
  if (slow.length > 0 && !slow.some(isTied)) {
    const problem = `${namesOf(slow)} would not move from ${node} within a minute`;
    return [{ part: "service", problem, ...commandOr(failoverCommand, "run two replicas, on different servers") }];
  }

  const standbys = items.flatMap(({ volume }) => (volume && replicaRecordOf(volume)?.standby) ?? []);
  const targets = input.nodes.filter(
    ({ metadata: { name } }) => name !== node && (standbys.length === 0 || standbys.includes(name)),
  );
  const group = { items, workloads: movers.flatMap(({ pods }) => pods.map(workloadOfPod)) };
  const obstacles = targets.map((target) => input.obstacleOn(group, target));
  if (!obstacles.includes(undefined)) {
    const { cause = `no other node can run ${namesOf(movers)}`, remedy = wherryCommand(["get", "nodes"]) } =
      obstacles[0] ?? {};
    return [{ part: "service", problem: cause, remedy, isAdvice: obstacles.length > 0 }];
  }

  const withoutImage = movers.filter(({ pods }) => pods.some(input.lacksImageElsewhere));
  if (withoutImage.length === 0) return [];
  const remedy = "wait until it has been copied; wherry doctor reports a copy that fails";
  return [{ part: "image", problem: `only ${node} has the image of ${namesOf(withoutImage)}`, remedy, isAdvice: true }];
}

const commandOr = (command: string | undefined, advice: string) =>
  command === undefined ? { remedy: advice, isAdvice: true } : { remedy: command };

const namesOf = (movers: readonly Mover[]) => shortList(movers.map(({ service }) => service.name));

/** A StatefulSet does not replace a pod that may still run, and nothing replaces a pod without a controller. */
const hasShortToleration = ({ service: { kind }, pods }: Mover): boolean =>
  (kind === "Deployment" || kind === "ReplicaSet") &&
  pods.every(({ spec: { tolerations = [] } }) =>
    tolerations.some(
      ({ key, tolerationSeconds = Number.POSITIVE_INFINITY }) =>
        key === "node.kubernetes.io/unreachable" && Number(tolerationSeconds) <= maxTolerationSeconds,
    ),
  );

function dataGaps(node: string, items: readonly Item[], failoverCommand: string | undefined): SurvivalGap[] {
  const problems = items.flatMap((item) => {
    const problem = dataProblem(node, item, failoverCommand);
    const name = item.claim?.metadata.name ?? item.path ?? item.title;
    return problem === undefined ? [] : { ...problem, name };
  });
  return [...Map.groupBy(problems, ({ text }) => text)].flatMap(([text, group]) =>
    group.slice(0, 1).map(({ text: _, name: __, ...remedy }) => ({
      part: "data",
      problem: `the data in ${shortList(group.map(({ name }) => name))} ${text}`,
      ...remedy,
    })),
  );
}

function dataProblem(node: string, { volume, namespace }: Item, failoverCommand: string | undefined) {
  if (volume === undefined || !isReplicated(volume))
    return {
      text: `is only on ${node}`,
      ...commandOr(failoverCommand, "keep it in a volume of the class replicated-failover"),
    };
  if (replicationParameters(volume).failoverAfterMs === undefined)
    return {
      text: "fails over only by hand",
      ...commandOr(failoverCommand, "annotate its claim with wherry.io/failover-after=30s, and restart its pods"),
    };
  const { state, armed, standby, reason, failoverBlocked, standbyObstacle } = replicaRecordOf(volume) ?? {};
  const remedy = wherryCommand(["volume", "list"], namespace);
  if (state !== "Protected")
    return { text: `has no current copy on ${standby ?? "another server"}${reason ? `: ${reason}` : ""}`, remedy };
  const obstacle = standbyObstacle ?? failoverBlocked;
  if (obstacle !== undefined) return { text: `would not fail over: ${obstacle}`, remedy };
  if (isUnprotected(volume)) return { text: `may lack confirmed writes on ${standby}`, remedy };
  return armed ? undefined : { text: "is not ready to fail over yet", remedy: wherryCommand(["doctor"]) };
}

import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";
import { isReady, isSucceededOrDeleting } from "../pod_view.ts";
import { jointRestartRemedy, refusalOf } from "../refused_nodes.ts";

/**
 * Returns node problems. If a node is being diagnosed, checks that node. If a workload or a pod is being diagnosed,
 * checks the nodes of its unready pods.
 */
export function nodeCauses(observation: Observation): Cause[] {
  const { subject, pods, nodes, terms } = observation;
  const unreadyPods = pods.filter((pod) => !isReady(pod) && !isSucceededOrDeleting(pod));
  const relevantNodes = nodes.filter(({ metadata: { name } }) =>
    subject.kind === "Node" ? name === subject.name : unreadyPods.some(({ spec }) => spec.nodeName === name),
  );
  const removedNodeCauses = [...new Set(unreadyPods.flatMap(({ spec }) => spec.nodeName ?? []))]
    .filter((name) => nodes.length > 0 && !nodes.some(({ metadata }) => metadata.name === name))
    .map(
      (name): Cause => ({
        id: "NodeLost",
        summary: `the ${terms.node} ${name} is no longer part of the cluster`,
        remedy: { text: `List the ${terms.node}s`, command: wherryCommand(["get", "nodes"]) },
      }),
    );
  return [
    ...removedNodeCauses,
    ...relevantNodes.flatMap((node) => [
      ...unavailableNodeCauses(node, observation),
      ...diskPressureCauses(node, observation),
    ]),
  ];
}

const findCondition = ({ status }: Observed<Node>, type: string) => status.conditions?.find((one) => one.type === type);

/** True if the node has stopped sending heartbeats. */
export function isUnreachable(node: Observed<Node>): boolean {
  return findCondition(node, "Ready")?.status === "Unknown";
}

function unavailableNodeCauses(node: Observed<Node>, observation: Observation): Cause[] {
  const { terms } = observation;
  const { name } = node.metadata;
  const ready = findCondition(node, "Ready");
  if (ready?.status === "True") {
    const network = findCondition(node, "NetworkProblem");
    if (network?.status !== "True") return [];
    return [
      {
        id: "NodeLost",
        summary: `the ${terms.node} ${name} has a network problem that blocks pod traffic`,
        evidence: network.message,
        remedy: { text: `Check the host. On ${name}, run`, command: wherryCommand(["doctor"]) },
      },
    ];
  }
  const refusal = refusalOf(name, observation);
  if (refusal !== undefined)
    return [{ id: "NodeLost", summary: `the ${terms.node} ${name} is ${refusal}`, remedy: jointRestartRemedy }];
  // The Ready condition is Unknown only if heartbeats have stopped. A reachable node that is not ready reports False,
  // with a message.
  const hasNoHeartbeat = ready === undefined || ready.status === "Unknown";
  return [
    {
      id: "NodeLost",
      summary: hasNoHeartbeat
        ? `the ${terms.node} ${name} is unreachable: it has stopped sending heartbeats`
        : `the ${terms.node} ${name} is not ready`,
      evidence: ready?.message,
      remedy: {
        text: hasNoHeartbeat
          ? `Check that ${name} has power and network; its ${terms.pod}s recover when it does. On ${name}, run`
          : `Check the host. On ${name}, run`,
        command: hasNoHeartbeat ? "systemctl restart wherry" : wherryCommand(["doctor"]),
      },
    },
  ];
}

export const hasDiskPressure = (node: Observed<Node>) => findCondition(node, "DiskPressure")?.status === "True";

function diskPressureCauses(node: Observed<Node>, { largestVolume, terms }: Observation): Cause[] {
  if (!hasDiskPressure(node)) return [];
  const { name, namespace, claim = name, usedBytes = 0 } = largestVolume ?? {};
  const diskBytes = integerValue(parseQuantity(node.status.capacity?.["ephemeral-storage"] ?? "0"));
  const share = `${formatBytes(usedBytes)}${diskBytes > 0 ? ` of ${formatBytes(diskBytes)}` : ""}`;
  const largest =
    usedBytes > 0 ? `. Its largest volume is ${namespace ? `${namespace}/` : ""}${claim}, with ${share}` : "";
  return [
    {
      id: "DiskFull",
      summary: `the disk of the ${terms.node} ${node.metadata.name} is nearly full${largest}`,
      evidence: findCondition(node, "DiskPressure")?.message,
      remedy:
        usedBytes > diskBytes / 4
          ? {
              text: "Delete files in that volume, or enlarge the disk. To see the size of each volume, run",
              command: wherryCommand(["volume", "list", "-A"]),
            }
          : { text: "Remove unused images", command: wherryCommand(["images", "prune"]) },
    },
  ];
}

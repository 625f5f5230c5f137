/** Finds pods that stay Terminating because their node is unreachable and cannot confirm that they have stopped. */

import { matchesNodeSelection } from "../../kinds/core/pod/node_fit.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isUnreachable } from "./causes/node_causes.ts";
import { wherryCommand } from "./command_text.ts";
import type { Cause } from "./diagnosis.ts";
import type { Finding } from "./finding.ts";
import { jointRestartCommand, jointRestartRemedy, refusalOf } from "./refused_nodes.ts";
import { localVolumes, usesVolume } from "./storage/local_volumes.ts";
import { lostHolderProblems } from "./storage/lost_holders.ts";
import type { StorageState } from "./storage/storage_state.ts";

const outOfServiceTaintKey = "node.kubernetes.io/out-of-service";
const maxListedPods = 5;

export function stuckPodCauses(state: StorageState): Cause[] {
  return stuckPodsByNode(state).map(({ node, pods, summary, taintCommand, isRefused }) => {
    if (isRefused) return { id: "PodStuckOnLostNode", summary, remedy: jointRestartRemedy };
    const otherNodes = state.nodes.filter(({ metadata }) => metadata.name !== node);
    const isPinned = pods.some(
      (pod) => !isOwnedBy(pod, "DaemonSet") && !otherNodes.some((other) => matchesNodeSelection(pod.spec, other)),
    );
    return {
      id: "PodStuckOnLostNode",
      summary,
      evidence:
        `${node} cannot confirm that its containers have stopped` +
        (pods.some(isStatefulSetPod) ? ", and a StatefulSet does not replace a pod until then" : "") +
        (isPinned
          ? ". No other node matches the pod's nodeSelector and node affinity, so a replacement cannot move"
          : ""),
      remedy: {
        text:
          `Start ${node} again if you can. Otherwise make sure that it is powered off: if it is still running, two ` +
          "copies of a container could write to the same data. Then mark it out of service, and remove the taint when it is back",
        command: taintCommand,
      },
    };
  });
}

export function stuckPodFindings(state: StorageState): Finding[] {
  return stuckPodsByNode(state).map(({ node, pods, summary, taintCommand, isRefused }) => ({
    id: "PodStuckOnLostNode",
    about: node,
    severity: pods.some(isStatefulSetPod) ? "high" : "medium",
    finding: summary,
    risk: "a StatefulSet, or a Deployment with the Recreate strategy, starts no replacement until it is gone",
    command: isRefused
      ? jointRestartCommand
      : `${taintCommand}   # only if ${node} is powered off: otherwise two copies of a container could write to the same data`,
    autoFixable: false,
  }));
}

/**
 * Returns the stuck pods of each unreachable node. Pods whose volume data is on that node are omitted, because
 * force-deleting them would not help. volume_problems.ts reports those pods.
 */
function stuckPodsByNode(state: StorageState) {
  const { nodes, pods: allPods, volumes = [] } = state;
  // Find the pods that use a replicated volume whose "holder" (the node with the writable copy) is lost.
  const podsOfLostVolumes = lostHolderProblems(state).flatMap(({ pods }) => pods);
  const nodeLocalVolumes = localVolumes(volumes);
  return nodes.filter(isUnreachable).flatMap(({ metadata: { name: node } }) => {
    const pods = allPods
      .filter(({ metadata, spec }) => spec.nodeName === node && metadata.deletionTimestamp !== undefined)
      .filter((pod) => !podsOfLostVolumes.includes(pod) && !nodeLocalVolumes.some((volume) => usesVolume(pod, volume)))
      .sort((a, b) => Number(isStatefulSetPod(b)) - Number(isStatefulSetPod(a)));
    if (pods.length === 0) return [];
    const names = pods.slice(0, maxListedPods).map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
    const more = pods.length > maxListedPods ? ` and ${pods.length - maxListedPods} more` : "";
    const subject =
      pods.length === 1 ? `the container ${names[0]} is` : `the containers ${names.join(", ")}${more} are`;
    const refusal = refusalOf(node, state);
    const summary = `${subject} stuck in Terminating on the server ${node}, which is ${refusal ?? "unreachable"}`;
    return [
      {
        node,
        pods,
        summary,
        isRefused: refusal !== undefined,
        taintCommand: wherryCommand(["taint", "node", node, `${outOfServiceTaintKey}=nodeshutdown:NoExecute`]),
      },
    ];
  });
}

const isOwnedBy = ({ metadata }: Observed<Pod>, ownerKind: string) =>
  metadata.ownerReferences?.some(({ kind }) => kind === ownerKind) === true;
const isStatefulSetPod = (pod: Observed<Pod>) => isOwnedBy(pod, "StatefulSet");

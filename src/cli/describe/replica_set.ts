import { readObject } from "../../client/rest/object.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import { eventLines } from "./events.ts";
import { annotationLines, conditionReasonLines, controlledByLines, keyValueLines } from "./lines.ts";
import { podStatusesLine } from "./owned_pods.ts";
import { podTemplateLines } from "./pod_template.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeReplicaSet(target: DescribeTarget): Promise<string[]> {
  const { api, namespace, name, nowMs } = target;
  const { metadata, spec, status } = await readObject(api, replicaSetKind, namespace, name);
  const labelSelector = selectorString(spec.selector);
  const lines = [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    `Selector:\t${labelSelector}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    ...controlledByLines(metadata),
    `Replicas:\t${status.replicas ?? 0} current / ${spec.replicas ?? 1} desired`,
    await podStatusesLine(target, labelSelector, metadata.uid),
    "Pod Template:",
    ...podTemplateLines(spec.template, "  "),
    ...conditionReasonLines(status.conditions),
  ];
  const involvedObject = { kind: "ReplicaSet", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [...lines, ...(await eventLines(api, involvedObject, nowMs))];
}

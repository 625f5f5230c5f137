import { readObject } from "../../client/rest/object.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { displayLabels, selectorString } from "../../kinds/meta/label_selector.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import { podStatusesLine } from "./owned_pods.ts";
import { podTemplateLines } from "./pod_template.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeDaemonSet(target: DescribeTarget): Promise<string[]> {
  const { api, namespace, name, nowMs } = target;
  const { metadata, spec, status } = await readObject(api, daemonSetKind, namespace, name);
  const selector = selectorString(spec.selector);
  const involvedObject = { kind: "DaemonSet", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    `Selector:\t${selector}`,
    `Node-Selector:\t${displayLabels(spec.template.spec?.nodeSelector)}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `Desired Number of Nodes Scheduled: ${status.desiredNumberScheduled ?? 0}`,
    `Current Number of Nodes Scheduled: ${status.currentNumberScheduled ?? 0}`,
    `Number of Nodes Scheduled with Up-to-date Pods: ${status.updatedNumberScheduled ?? 0}`,
    `Number of Nodes Scheduled with Available Pods: ${status.numberAvailable ?? 0}`,
    `Number of Nodes Misscheduled: ${status.numberMisscheduled ?? 0}`,
    await podStatusesLine(target, selector, metadata.uid),
    "Pod Template:",
    ...podTemplateLines(spec.template, "  "),
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

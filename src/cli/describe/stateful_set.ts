import { readObject } from "../../client/rest/object.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import { eventLines } from "./events.ts";
import { annotationLines, formatRfc1123, keyValueLines } from "./lines.ts";
import { podStatusesLine } from "./owned_pods.ts";
import { podTemplateLines } from "./pod_template.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeStatefulSet(target: DescribeTarget): Promise<string[]> {
  const { api, namespace, name, nowMs } = target;
  const { metadata, spec, status } = await readObject(api, statefulSetKind, namespace, name);
  const selector = selectorString(spec.selector);
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  const claims = (spec.volumeClaimTemplates ?? []).flatMap(({ metadata: claim, spec: claimSpec }) => [
    `  Name:\t${claim?.name ?? ""}`,
    `  StorageClass:\t${claimSpec?.storageClassName ?? ""}`,
    ...keyValueLines("Labels", claim?.labels, { indent: "  " }),
    ...annotationLines(claim ?? {}, "  "),
    `  Capacity:\t${claimSpec?.resources?.requests?.storage ?? "<default>"}`,
    `  Access Modes:\t[${(claimSpec?.accessModes ?? []).join(" ")}]`,
  ]);
  const involvedObject = { kind: "StatefulSet", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    `CreationTimestamp:\t${formatRfc1123(metadata.creationTimestamp)}`,
    `Selector:\t${selector}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `Replicas:\t${spec.replicas ?? 1} desired | ${status.replicas ?? 0} total`,
    `Update Strategy:\t${type ?? ""}`,
    ...(rollingUpdate?.partition === undefined ? [] : [`  Partition:\t${rollingUpdate.partition}`]),
    await podStatusesLine(target, selector, metadata.uid),
    "Pod Template:",
    ...podTemplateLines(spec.template, "  "),
    ...(claims.length === 0 ? ["Volume Claims:\t<none>"] : ["Volume Claims:", ...claims]),
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

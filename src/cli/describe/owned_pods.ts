import { readList } from "../../client/rest/object.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { DescribeTarget } from "./target.ts";

/** Counts a controller's pods by phase. */
export async function podStatusesLine(
  { api, namespace }: DescribeTarget,
  labelSelector: string,
  ownerUid: string,
): Promise<string> {
  const pods = (await readList(api, podKind, namespace, { labelSelector })).filter(
    ({ metadata: { ownerReferences } }) => ownerReferences?.some(({ uid }) => uid === ownerUid),
  );
  const inPhase = (phase: string) => pods.filter((pod) => (pod.status.phase ?? "Pending") === phase).length;
  return `Pods Status:\t${inPhase("Running")} Running / ${inPhase("Pending")} Waiting / ${inPhase("Succeeded")} Succeeded / ${inPhase("Failed")} Failed`;
}

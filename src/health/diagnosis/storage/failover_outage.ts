/** Dates the outage of a failover: from the holder's last contact until the volumes' pods are ready again. */
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import type { Finding } from "../finding.ts";
import { type ClusterSnapshot, lastContactMs } from "../findings/cluster_findings.ts";
import { isReady, isSucceededOrDeleting } from "../pod_view.ts";

/** Has no `sinceMs` if no pod uses the volumes, and no `untilMs` while they start. */
export function failoverOutage(
  { about }: Finding,
  { volumes = [], pods, leases, nowMs }: Pick<ClusterSnapshot, "volumes" | "pods" | "leases" | "nowMs">,
): Pick<Finding, "sinceMs" | "untilMs"> {
  const outages = volumes.flatMap((volume) => {
    const { promotion, holder } = replicaRecordOf(volume) ?? {};
    const { namespace, name } = volume.spec.claimRef ?? {};
    if (promotion?.kind !== "automatic" || about !== `${namespace} on ${promotion.from}`) return [];
    const users = pods.filter(
      (pod) =>
        pod.metadata.namespace === namespace &&
        pod.spec.volumes?.some((one) => one.persistentVolumeClaim?.claimName === name),
    );
    const atMs = Date.parse(promotion.at);
    const contactMs = lastContactMs(leases, promotion.from) ?? 0;
    const readyMs = users
      .filter((pod) => pod.spec.nodeName === holder && isReady(pod) && !isSucceededOrDeleting(pod))
      .map(
        ({ status }) => timeMs(status.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime) ?? nowMs,
      );
    // A holder that has returned, or has lost only Docker, goes on renewing its Lease.
    const sinceMs = Math.max(timeMs(promotion.lostAt) ?? 0, contactMs < atMs - 10_000 ? contactMs : 0) || atMs;
    const isUsed = users.some(({ status }) => status.phase !== "Succeeded");
    return isUsed ? { atMs, sinceMs, untilMs: Math.max(atMs, Math.min(...readyMs)) } : [];
  });
  // A volume keeps the promotion of an earlier loss of the same server.
  const latest = outages.filter(({ atMs }) => outages.every((other) => other.atMs - atMs < 600_000));
  if (latest.length === 0) return {};
  const untilMs = Math.max(...latest.map((one) => one.untilMs));
  return { sinceMs: Math.min(...latest.map((one) => one.sinceMs)), untilMs: untilMs < Infinity ? untilMs : undefined };
}

/** Chooses which of the apps' findings raise an alert, and under which key. */
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import type { ClusterApp } from "../apps.ts";
import { isSite } from "../causes/domain_causes.ts";
import type { Finding } from "../finding.ts";
import { containerStatusesOf, isReady, keepsCrashing, lastTermination } from "../pod_view.ts";
import { appFindings } from "./health_findings.ts";

/**
 * An alert's key is stored and matched by `ignore`, and an alert whose key changes starts to wait again. The IDs
 * therefore differ from those of `wherry status` in three cases: AppUnreachable, PodDown and a crash loop.
 */
export function appAlertFindings(app: ClusterApp, nowMs: number): Finding[] {
  if (app.status.waitsForMemory) return waitAfterReboot(app, nowMs);
  return appFindings(app).flatMap((finding) =>
    // The number of failures has already shown that this is no passing fault.
    finding.cause === "RequestsFail"
      ? { ...finding, id: finding.cause, isOutage: true }
      : healthAlert(finding, app, nowMs),
  );
}

/** The wait raises no alert, but it is no uptime either. */
function waitAfterReboot(app: ClusterApp, nowMs: number): Finding[] {
  if (app.status.ready > 0) return [];
  const sinceMs = Math.max(...app.status.pods.map((pod) => failingSinceMs(pod, nowMs)));
  const findings = appFindings({ ...app, ownStatus: { ...app.ownStatus, state: "down" } });
  return findings.map((finding) => ({ ...finding, isOutage: isSite(app), isCovered: true, sinceMs }));
}

function healthAlert(finding: Finding, app: ClusterApp, nowMs: number): Finding[] {
  if (finding.id === "JobFailed" && app.kind !== "Pod") return [finding];
  const { state, ready, wanted, reachabilityCauses, rollout, pods, failingPods } = app.status;
  const hasVisitors = isSite(app);
  // Between two crashes the app is only degraded, but the outage goes on, unless an old pod still serves.
  const isCrashLoop =
    failingPods.length >= Math.max(1, wanted) &&
    !pods.some((pod) => isReady(pod) && !failingPods.includes(pod)) &&
    failingPods.every((pod) => keepsCrashing(pod, nowMs, hasVisitors));
  const hasAllPods = wanted > 0 && ready >= wanted && !isCrashLoop;
  const isUnreachable = hasAllPods && reachabilityCauses.some(({ id }) => id !== "RequestsFail");
  // An app that serves again after a restart needs no alert. A "held" rollout waits on purpose.
  if (hasAllPods && !isUnreachable && (rollout === undefined || rollout.state === "held")) return [];
  const isDown = state === "down" || isCrashLoop;
  // A new domain often waits for its DNS record, and so for its certificate.
  const lacksOnlyCertificate = isUnreachable && reachabilityCauses.every(({ id }) => id === "CertificateNotIssued");
  const isOutage = isDown && hasVisitors && !lacksOnlyCertificate;
  const id = isUnreachable ? "AppUnreachable" : app.kind === "Pod" ? "PodDown" : isDown ? "AppDown" : finding.id;
  const severity = isDown && (id !== "PodDown" || isOutage) ? "high" : "medium";
  const since = isDown &&
    !hasAllPods &&
    failingPods.length > 0 && { sinceMs: Math.max(...failingPods.map((pod) => failingSinceMs(pod, nowMs))) };
  const checkFailedMs = isUnreachable ? app.status.cause?.sinceMs : undefined;
  const checkedSince = checkFailedMs !== undefined && { sinceMs: checkFailedMs };
  return [{ ...finding, id, severity, ...(isOutage && { isOutage }), ...checkedSince, ...since }];
}

/** A crash loop is one outage, so it includes the last short run. */
function failingSinceMs(pod: Observed<Pod>, nowMs: number): number {
  const readiness = pod.status.conditions?.find(({ type }) => type === "Ready");
  const lastRuns = keepsCrashing(pod, nowMs) ? containerStatusesOf(pod).map(lastTermination) : [];
  const times = [readiness?.lastTransitionTime, ...lastRuns.map((run) => (run?.exitCode ? run.startedAt : undefined))];
  return Math.min(nowMs, ...times.flatMap((time) => timeMs(time) ?? []));
}

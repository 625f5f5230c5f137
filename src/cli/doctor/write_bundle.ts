import { readList } from "../../client/rest/object.ts";
import { rfc3339 } from "../../env/clock.ts";
import type { HostDiagnostics } from "../../env/host_inspector.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { ClusterSnapshot } from "../../health/diagnosis/findings/cluster_findings.ts";
import { containerStatusesOf, lastSeenMs } from "../../health/diagnosis/pod_view.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Cli } from "../cli.ts";

interface BundleInput {
  readonly findings: readonly Finding[];
  readonly hostInfo: HostDiagnostics | undefined;
  /** The cluster's state, or an error message if it could not be read. */
  readonly cluster: ClusterSnapshot | string;
}

/**
 * Writes a support bundle that the user can review before sharing it. It contains only the fields listed here, and
 * never Secrets, ConfigMaps, environment variables, arguments, annotations or container output.
 */
export async function writeBundle(cli: Cli, path: string, { findings, hostInfo, cluster }: BundleInput): Promise<void> {
  const { stringify } = await import("yaml");
  const { version, clock, disk } = cli.env;
  const { dockerSettings: _, ...hostReport } = hostInfo ?? { dockerSettings: "" };
  const report = {
    madeAt: rfc3339(clock.now()),
    wherry: version,
    // Also emit `gravity`, the former name of `severity`, for compatibility.
    findings: findings.map(({ id, severity, finding }) => ({
      id,
      severity,
      gravity: severity,
      finding: redactSecrets(finding),
    })),
    machine: hostInfo === undefined ? "no node on this host" : hostReport,
    ...(typeof cluster === "string" ? { cluster: redactSecrets(cluster) } : clusterReport(cluster)),
    events: typeof cluster === "string" ? [] : await recentWarnings(cli),
  };
  const text = stringify(JSON.parse(JSON.stringify(report)), { lineWidth: 0, aliasDuplicateObjects: false });
  await disk.writeFileAtomic(path, new TextEncoder().encode(text), { mode: 0o600 });
  await cli.warn(
    `Wrote ${path}, ${Math.ceil(text.length / 1024)} kB. It contains no Secrets or logs. Review it before you share it.`,
  );
}

function clusterReport({ servers, nodes, pods, claims, services }: ClusterSnapshot) {
  return {
    servers,
    nodes: nodes.map(({ metadata, status, spec }) => ({
      name: metadata.name,
      unschedulable: spec.unschedulable,
      capacity: status.capacity,
      system: status.nodeInfo,
      conditions: status.conditions?.map(({ type, status: value, reason, message }) => ({
        type,
        status: value,
        reason,
        message: redactSecrets(message ?? ""),
      })),
    })),
    pods: pods.map((pod) => ({
      name: `${pod.metadata.namespace}/${pod.metadata.name}`,
      node: pod.spec.nodeName,
      phase: pod.status.phase,
      reason: pod.status.reason,
      containers: containerStatusesOf(pod).map(({ name, image, ready, restartCount, state, lastState }) => ({
        name,
        image,
        ready,
        restartCount,
        waiting: state?.waiting?.reason,
        // `lastEnd` describes the container's last termination.
        lastEnd: lastState?.terminated && { code: lastState.terminated.exitCode, reason: lastState.terminated.reason },
        limits: pod.spec.containers.find((container) => container.name === name)?.resources?.limits,
      })),
    })),
    claims: claims.map(({ metadata, spec, status }) => ({
      name: `${metadata.namespace}/${metadata.name}`,
      class: spec.storageClassName,
      phase: status.phase,
      size: spec.resources?.requests?.storage,
    })),
    services: services.map(({ metadata, spec }) => ({
      name: `${metadata.namespace}/${metadata.name}`,
      type: spec.type,
      ports: spec.ports?.map(({ port, protocol, nodePort }) => ({ port, protocol, nodePort })),
    })),
  };
}

const maxEvents = 200;
/** Event reasons for which the message may contain a container's command or output. */
const sensitiveReasons = /^(Unhealthy|ProbeWarning|FailedPostStartHook|FailedPreStopHook)$/;

async function recentWarnings(cli: Cli) {
  const { api } = await cli.session();
  const all = await readList(api, eventKind, undefined, { fieldSelector: "type=Warning" }).catch(() => []);
  return [...all]
    .sort((a, b) => lastSeenMs(a) - lastSeenMs(b))
    .slice(-maxEvents)
    .map((event) => ({
      at: rfc3339(lastSeenMs(event)),
      about: `${event.involvedObject.kind} ${event.involvedObject.namespace ?? ""}/${event.involvedObject.name}`,
      reason: event.reason,
      message: sensitiveReasons.test(event.reason ?? "")
        ? "(omitted: may contain a container's command or output)"
        : redactSecrets(event.message ?? ""),
    }));
}

/** Masks URL credentials, tokens and secret settings, which messages from other software may contain. */
function redactSecrets(text: string): string {
  return text
    .replace(/:\/\/[^\s/@]+@/g, "://***@")
    .replace(/\bexec: ".*/gs, "exec: ***")
    .replace(/\b(bearer|basic)\s+[\w.~+/=-]{8,}/gi, "$1 ***")
    .replace(
      /((?:pass(?:word|wd|phrase)?|secret|token|api[_-]?key|credentials?)["']?\s*[=:]\s*)("[^"]*"|'[^']*'|\S+)/gi,
      "$1***",
    );
}

/**
 * Derives warnings (findings) about low disk space and clock skew. Also computes replication lag and the days until a
 * certificate expires. The functions here are pure.
 */

import type { Finding } from "../../../../health/diagnosis/finding.ts";
import { diskForecastFindings } from "../../../../health/diagnosis/findings/forecast_findings.ts";
import type { Forecast } from "../../../../wherry_api/metrics/forecast.ts";
import { strings } from "../../strings.ts";

export const daysUntil = (atMs: number, nowMs: number) => (atMs - nowMs) / 86_400_000;

const maxClockSkewMs = 5000;

export function forecastFindings({ nodes }: Pick<Forecast, "nodes">): Finding[] {
  return [...clockFindings(nodes), ...diskForecastFindings(nodes)];
}

function clockFindings(nodes: Forecast["nodes"]): Finding[] {
  return nodes
    .filter(({ clockAheadMs }) => Math.abs(clockAheadMs) > maxClockSkewMs)
    .map(({ name, clockAheadMs }) => ({
      id: "ClockOff",
      about: name,
      severity: "high",
      finding: strings.home.clockSkew(name, Math.round(clockAheadMs / 1000)),
      risk: strings.home.clockRisk,
      command: "timedatectl set-ntp true   # on both hosts",
      autoFixable: false,
    }));
}

/** How many store revisions a server is behind the most up-to-date server. */
export function replicationLagOf({ nodes }: Pick<Forecast, "nodes">, name: string): number | undefined {
  const server = nodes.find((node) => node.name === name);
  return server && Math.max(...nodes.map(({ revision }) => revision)) - server.revision;
}

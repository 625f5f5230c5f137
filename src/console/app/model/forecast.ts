/** Forecasts of full disks and certificate expiry, clock skew, and replication lag. Pure. */
import type { Finding } from "../../../diagnosis/finding.ts";
import { diskFindings } from "../../../diagnosis/host_findings.ts";
import type { DiskForecast, Forecast } from "../../../kinds/metrics/forecast.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { strings } from "../strings.ts";

/** undefined: not known yet. Infinite: it does not grow. */
export function daysUntilFull({ availableBytes, growthBytesPerDay }: DiskForecast): number | undefined {
  if (growthBytesPerDay === undefined) return undefined;
  return growthBytesPerDay > 0 ? availableBytes / growthBytesPerDay : Number.POSITIVE_INFINITY;
}

export const daysUntil = (atMs: number, nowMs: number) => (atMs - nowMs) / 86_400_000;

/** A shorter look is shown, but keeps nobody from going home: one image that is pulled would. */
const trustedMinutes = 120;
const [urgentDays, soonDays] = [3, 14];

const clockLeewayMs = 5000;

export function forecastFindings({ nodes }: Pick<Forecast, "nodes">): Finding[] {
  return [...clockFindings(nodes), ...diskSpaceFindings(nodes)];
}

function clockFindings(nodes: Forecast["nodes"]): Finding[] {
  return nodes
    .filter(({ clockAheadMs }) => Math.abs(clockAheadMs) > clockLeewayMs)
    .map(({ name, clockAheadMs }) => ({
      id: "ClockOff",
      about: name,
      severity: "high",
      finding: strings.home.clockOff(name, Math.round(clockAheadMs / 1000)),
      risk: strings.home.clockRisk,
      command: "timedatectl set-ntp true   # on both hosts",
      autoFixable: false,
    }));
}

function diskSpaceFindings(nodes: Forecast["nodes"]): Finding[] {
  return nodes.flatMap(({ name, disks, watchedMinutes }) =>
    disks.flatMap((disk): Finding[] => {
      const full = diskFindings(disk).map((one) => ({ ...one, about: name, finding: `${name}: ${one.finding}` }));
      const days = daysUntilFull(disk) ?? Number.POSITIVE_INFINITY;
      if (days > soonDays || watchedMinutes < trustedMinutes) return full;
      const pace = formatBytes(disk.growthBytesPerDay ?? 0);
      const fills: Finding = {
        id: "DiskFills",
        about: name,
        severity: days < urgentDays ? "high" : "medium",
        finding: strings.home.fills(name, disk.path, pace, strings.days(days)),
        risk: strings.home.fillsRisk,
        command: `du -xh --max-depth=2 ${disk.path} | sort -h | tail   # on ${name}`,
        autoFixable: false,
      };
      return [...full, fills];
    }),
  );
}

/** Changes that this server has not applied yet, of those that the foremost has. */
export function lagOf({ nodes }: Pick<Forecast, "nodes">, name: string): number | undefined {
  const own = nodes.find((node) => node.name === name);
  return own && Math.max(...nodes.map(({ revision }) => revision)) - own.revision;
}

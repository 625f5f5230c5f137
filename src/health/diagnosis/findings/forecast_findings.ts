/**
 * Reports disks that are nearly full or filling up, based on the nodes' growth forecasts. The functions here are pure.
 */

import { formatBytes } from "../../../lib/byte_size.ts";
import type { DiskForecast, Forecast } from "../../../wherry_api/metrics/forecast.ts";
import { quoted } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { diskFindings } from "./host_findings.ts";

/**
 * The days until the disk is full. Undefined if the growth is not known yet, and infinite if the usage does not grow.
 */
export function daysUntilFull({ availableBytes, growthBytesPerDay }: DiskForecast): number | undefined {
  if (growthBytesPerDay === undefined) return undefined;
  return growthBytesPerDay > 0 ? availableBytes / growthBytesPerDay : Number.POSITIVE_INFINITY;
}

/**
 * For a reliable forecast, a node must have sampled its disk usage for this long. Until then, growth is reported only
 * if the disk will be full within a day.
 */
const minSampleMinutes = 120;
/** In the first minutes, the growth is mostly image pulls, so it is reported only if the disk is nearly full. */
const firstMinutes = 40;
const firstMinutesHorizonDays = 2 / 24;
const urgentDays = 3;
const warningDays = 14;

export function diskForecastFindings(nodes: Forecast["nodes"]): Finding[] {
  return nodes.flatMap(({ name, disks, watchedMinutes }) =>
    disks.flatMap((disk): Finding[] => {
      const lowSpaceFindings = diskFindings(disk).map((one) => ({
        ...one,
        about: name,
        finding: `${name}: ${one.finding}`,
      }));
      const days = daysUntilFull(disk) ?? Number.POSITIVE_INFINITY;
      const hasEnoughSamples = watchedMinutes >= minSampleMinutes;
      const earlyHorizonDays = watchedMinutes < firstMinutes ? firstMinutesHorizonDays : 1;
      if (hasEnoughSamples ? days > warningDays : days >= earlyHorizonDays) return lowSpaceFindings;
      const dailyGrowth = formatBytes(disk.growthBytesPerDay ?? 0);
      const timeLeft = days < 1 ? "under a day" : days < 2 ? "1 day" : `${Math.floor(days)} days`;
      const basis = hasEnoughSamples ? "" : ` (measured over only ${watchedMinutes} minutes)`;
      const growthFinding: Finding = {
        id: "DiskFills",
        about: name,
        severity: days < urgentDays ? "high" : "medium",
        finding: `${name}: the disk of ${disk.path} grows by ${dailyGrowth} a day and will be full in ${timeLeft}${basis}`,
        risk: "on a completely full disk, apps and Wherry cannot store changes",
        command: `du -xh --max-depth=2 ${quoted(disk.path)} | sort -h | tail   # on ${name}`,
        autoFixable: false,
      };
      return [...lowSpaceFindings, growthFinding];
    }),
  );
}

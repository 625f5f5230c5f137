import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { findAlertReport } from "../../health/alerts/set_up.ts";
import { quarantineLines } from "./quarantine.ts";

/** The Alerts line of `wherry status`. */
export async function alertsLine(
  api: ApiConnection,
): Promise<{ readonly text: string; readonly isHealthy: boolean } | undefined> {
  const [report, [quarantine]] = await Promise.all([findAlertReport(api), quarantineLines(api, "kube-system")]);
  if (quarantine !== undefined) return { text: `in quarantine: ${quarantine}`, isHealthy: true };
  if (report === undefined) return undefined;
  if (report.problem !== undefined) return { text: `FAILED, ${report.problem}`, isHealthy: false };
  const firing = report.state?.alerts.filter(({ resolvedAtMs }) => resolvedAtMs === undefined).length ?? 0;
  return { text: firing === 0 ? "none firing" : `${firing} firing; run wherry doctor for details`, isHealthy: true };
}

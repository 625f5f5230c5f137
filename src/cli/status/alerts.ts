import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { readReport } from "../../health/alerts/report.ts";
import { alertsObjectRef } from "../../health/alerts/settings.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isRecord } from "../../lib/record.ts";

const path = resourcePath(configMapKind, alertsObjectRef.namespace, alertsObjectRef.name);

/** Reads the state of alerting from its ConfigMap. Returns undefined if alerts are not configured. */
export async function findAlertReport(api: ApiConnection) {
  const found = await findObject(api, path);
  if (!isRecord(found?.data)) return undefined;
  return readReport(Object.fromEntries(Object.entries(found.data).map(([name, value]) => [name, String(value)])));
}

/** The Alerts line of `wherry status`. */
export async function alertsLine(
  api: ApiConnection,
): Promise<{ readonly text: string; readonly isHealthy: boolean } | undefined> {
  const report = await findAlertReport(api);
  if (report === undefined) return undefined;
  if (report.problem !== undefined) return { text: `FAILED, ${report.problem}`, isHealthy: false };
  const firing = report.state?.alerts.filter(({ resolvedAtMs }) => resolvedAtMs === undefined).length ?? 0;
  return { text: firing === 0 ? "none firing" : `${firing} firing; run wherry doctor for details`, isHealthy: true };
}

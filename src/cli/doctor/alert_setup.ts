import type { RestClient } from "../../client/rest/api_connection.ts";
import { exampleSetup, findAlertsSecret } from "../../health/alerts/set_up.ts";
import { parseAlertSettings } from "../../health/alerts/settings.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";

const noAlerts = (finding: string, risk: string, command: string): Finding => ({
  id: "NoAlerts",
  severity: "low",
  finding,
  risk,
  command,
  autoFixable: false,
});

/** Reports nothing if the user may not read the settings, or if they are invalid, which `wherry status` reports. */
export async function readAlertSetupFindings(api: RestClient): Promise<Finding[]> {
  const settings = await findAlertsSecret(api)
    .then((secret) => (secret === undefined ? { to: [], heartbeat: undefined } : parseAlertSettings(secret.data)))
    .catch(() => undefined);
  if (settings === undefined) return [];
  if (settings.to.length === 0)
    return [noAlerts("alerts are not set up", "nobody is told if a site is down or a backup fails", exampleSetup)];
  if (settings.heartbeat !== undefined) return [];
  const risk = "nobody is told if the whole cluster is down";
  return [noAlerts("alerts have no heartbeat", risk, "wherry alerts set --heartbeat URL")];
}

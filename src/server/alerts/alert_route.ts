/** Shows, saves and tests the alert settings as the caller, with the steps of `wherry alerts set`. */
import { z } from "zod";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import { testAlertAnnotation } from "../../health/alerts/report.ts";
import {
  checkAlertChanges,
  findAlertReport,
  findAlertsSecret,
  saveAlertSettings,
  testAlerts,
  undoFailedChange,
} from "../../health/alerts/set_up.ts";
import {
  type AlertSettings,
  InvalidSettingsError,
  parseAlertSettings,
  targetDisplayName,
} from "../../health/alerts/settings.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { AlertSetup, AlertTestResults } from "../../wherry_api/cluster/alerts.ts";

const Urls = z.array(z.string()).max(20);
const Changes = z.strictObject({ ntfy: Urls, webhook: Urls, heartbeat: z.string(), name: z.string() }).partial();
/** Just below the API's own limit of one minute. */
const testTimeoutMs = 50_000;

export async function serveAlerts(clock: Clock, request: Request, api: RestClient): Promise<Response> {
  if (request.method === "GET") return jsonResponse(200, await readSetup(api));
  if (request.method !== "POST") throw methodNotAllowed();
  const changes = await readJson(request, Changes);
  const earlier = await findAlertsSecret(api);
  let saved: AlertSettings;
  try {
    checkAlertChanges(changes);
    saved = await saveAlertSettings(api, changes);
  } catch (error) {
    if (!(error instanceof InvalidSettingsError)) throw error;
    throw new StatusError(422, "Invalid", error.message, { causes: [...error.causes] });
  }
  const results = await testAlerts(api, clock, testTimeoutMs);
  const failure = await undoFailedChange(api, earlier, saved, results);
  if (failure !== undefined)
    throw new StatusError(422, "Invalid", `Nothing was changed, because ${failureOf([failure])}. Check the URL`);
  if (results !== undefined) return jsonResponse(200, results);
  const message = `The settings are saved, but no test message was sent within ${testTimeoutMs / 1000} s. Run: wherry status`;
  throw new StatusError(504, "Timeout", message);
}

function failureOf(results: AlertTestResults | undefined): string | undefined {
  const failed = results?.find(({ problem }) => problem !== undefined);
  return failed && `the test message was not delivered (${failed.to}: ${failed.problem})`;
}

async function readSetup(api: RestClient): Promise<AlertSetup> {
  const secret = await findAlertsSecret(api);
  if (secret === undefined) return { receivers: [] };
  try {
    const { to, heartbeat } = parseAlertSettings(secret.data);
    const report = await findAlertReport(api);
    const isTestCurrent = report?.testResult?.requestId === secret.metadata.annotations?.[testAlertAnnotation];
    const problem = report?.problem ?? failureOf(isTestCurrent ? report?.testResult?.results : undefined);
    return { receivers: to.map(targetDisplayName), heartbeatHost: heartbeat && new URL(heartbeat.url).host, problem };
  } catch (error) {
    if (error instanceof InvalidSettingsError) return { receivers: [], problem: error.message };
    throw error;
  }
}

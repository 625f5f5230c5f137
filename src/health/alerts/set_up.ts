/** Saves and tests the alert settings with the caller's rights, for `wherry alerts` and the console. */

import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { findObject, readObject } from "../../client/rest/object.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { isRecord } from "../../lib/record.ts";
import type { AlertChanges, AlertTestResults } from "../../wherry_api/cluster/alerts.ts";
import { editAlertSettings } from "./edit_settings.ts";
import { readReport, testAlertAnnotation } from "./report.ts";
import {
  type AlertSettings,
  alertsObjectRef,
  InvalidSettingsError,
  parseAlertSettings,
  settingsKey,
  targetDisplayName,
} from "./settings.ts";

const { namespace, name } = alertsObjectRef;
const pollIntervalMs = 500;

export const exampleSetup = "wherry alerts set --ntfy https://ntfy.sh/TOPIC --heartbeat URL";

export function findAlertsSecret(api: RestClient): Promise<Observed<Secret> | undefined> {
  return readObject(api, secretKind, namespace, name).catch((error: unknown) =>
    isNotFound(error) ? undefined : Promise.reject(error),
  );
}

/** Reads the state of alerting from its ConfigMap. Returns undefined if alerts are not configured. */
export async function findAlertReport(api: RestClient) {
  const found = await findObject(api, resourcePath(configMapKind, namespace, name));
  if (!isRecord(found?.data)) return undefined;
  return readReport(Object.fromEntries(Object.entries(found.data).map(([key, value]) => [key, String(value)])));
}

const dataOf = (text: string) => ({ [settingsKey]: Buffer.from(text).toString("base64") });

const patchSecret = (api: RestClient, body: object) =>
  api.json({
    method: "PATCH",
    path: resourcePath(secretKind, namespace, name),
    contentType: "application/merge-patch+json",
    body,
  });

function check(text: string, subject: string, field = ""): AlertSettings {
  try {
    return parseAlertSettings(dataOf(text));
  } catch (error) {
    if (!(error instanceof InvalidSettingsError)) throw error;
    const causes = error.causes.map((cause) => ({ ...cause, field: field || cause.field }));
    throw new InvalidSettingsError(`${subject}: ${error.message}`, causes);
  }
}

/** Checks each change alone, so that an error names its flag. No error quotes a URL, because that is a secret. */
export function checkAlertChanges(changes: AlertChanges): void {
  for (const [flag, value] of Object.entries(changes))
    check(editAlertSettings("", { [flag]: value }), `--${flag}`, flag);
}

/** Applies the changes to `file`, or else to the saved settings. Throws InvalidSettingsError. */
export async function saveAlertSettings(
  api: RestClient,
  changes: AlertChanges,
  file?: { readonly path: string; readonly bytes: Uint8Array },
): Promise<AlertSettings> {
  const secret = await findAlertsSecret(api);
  const before = new TextDecoder().decode(file?.bytes ?? Buffer.from(secret?.data?.[settingsKey] ?? "", "base64"));
  check(before, file?.path ?? "the saved settings are invalid, so replace them with --file");
  const text = editAlertSettings(before, changes);
  const settings = check(text, "the settings are invalid");
  if (settings.to.length === 0 && settings.heartbeat === undefined)
    throw new InvalidSettingsError(
      "the settings have no receiver and no heartbeat: add --ntfy, --webhook or --heartbeat",
    );
  const data = dataOf(text);
  if (secret === undefined) {
    const body = { apiVersion: "v1", kind: "Secret", metadata: alertsObjectRef, data };
    await api.json({ method: "POST", path: resourcePath(secretKind, namespace), body });
  } else await patchSecret(api, { metadata: { resourceVersion: secret.metadata.resourceVersion }, data });
  return settings;
}

/** The receivers and the heartbeat, each with the name that its test result has. */
const addressesOf = ({ to, heartbeat }: AlertSettings) => [
  ...to.map((target) => ({ name: targetDisplayName(target), value: target })),
  ...(heartbeat ? [{ name: `heartbeat to ${new URL(heartbeat.url).host}`, value: heartbeat.url }] : []),
];

/**
 * Puts the earlier settings back if a new address has failed its test, so that a typo cannot replace an address that
 * works. Returns that failure.
 */
export async function undoFailedChange(
  api: RestClient,
  earlier: Observed<Secret> | undefined,
  saved: AlertSettings,
  results: AlertTestResults | undefined,
): Promise<AlertTestResults[number] | undefined> {
  if (earlier === undefined) return undefined;
  let known: ReturnType<typeof addressesOf>;
  try {
    known = addressesOf(parseAlertSettings(earlier.data));
  } catch (error) {
    if (error instanceof InvalidSettingsError) return undefined;
    throw error;
  }
  const added = addressesOf(saved).filter((one) => !known.some((other) => equalJson(one, other)));
  const failure = results?.find(({ to, problem }) => problem !== undefined && added.some((one) => one.name === to));
  // The result of the test does not apply to the earlier settings.
  if (failure !== undefined)
    await patchSecret(api, { metadata: { annotations: { [testAlertAnnotation]: null } }, data: earlier.data });
  return failure;
}

/** Has the leader send a test message. Returns the result for each receiver, or undefined after the timeout. */
export async function testAlerts(
  api: RestClient,
  clock: Clock,
  timeoutMs: number,
): Promise<AlertTestResults | undefined> {
  const requestedAt = new Date(clock.now()).toISOString();
  await patchSecret(api, { metadata: { annotations: { [testAlertAnnotation]: requestedAt } } });
  // The leader copies the annotation's value into its result as `requestId`.
  for (const sinceMs = clock.monotonicMs(); clock.monotonicMs() - sinceMs < timeoutMs;) {
    await sleep(clock, pollIntervalMs);
    const testResult = (await findAlertReport(api))?.testResult;
    if (testResult?.requestId === requestedAt) return testResult.results;
  }
  return undefined;
}

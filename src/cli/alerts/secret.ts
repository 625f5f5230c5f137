import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { readObject } from "../../client/rest/object.ts";
import { alertsObjectRef } from "../../health/alerts/settings.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";

const { namespace, name } = alertsObjectRef;

export const alertsSecretPath = resourcePath(secretKind, namespace, name);

export const exampleSetup = "wherry alerts set --ntfy https://ntfy.sh/TOPIC --heartbeat URL";

export function findAlertsSecret(api: RestClient): Promise<Observed<Secret> | undefined> {
  return readObject(api, secretKind, namespace, name).catch((error: unknown) =>
    isNotFound(error) ? undefined : Promise.reject(error),
  );
}

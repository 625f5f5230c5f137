/** Adds the hostname that `wherry connect` used to the subject alternative names of the servers' certificates. */

import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { tlsSanConfigMap } from "../../wherry_api/cluster/tls_san.ts";

export async function addCertificateSan(api: ApiConnection, host: string): Promise<void> {
  const { namespace, name } = tlsSanConfigMap;
  // A ConfigMap key cannot contain the colons of an IPv6 address.
  const data = { [host.replaceAll(":", "_")]: host };
  try {
    const path = resourcePath(configMapKind, namespace, name);
    await api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body: { data } });
  } catch (error) {
    if (!isNotFound(error)) throw error;
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data };
    await api.json({ method: "POST", path: resourcePath(configMapKind, namespace), body });
  }
}

/** Lists the apps that exist now, each with the containers that are its own. */
import { objectName } from "../../apps/compose/project/names.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import type { Client } from "../../client/client.ts";
import type { AppScope } from "../../data/files/operations.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";

export interface CurrentApp {
  readonly scope: AppScope;
  readonly record: DeploymentRecord;
  readonly configMap: Observed<ConfigMap>;
}

/** This server's cache works without a quorum. */
export const cachedRead = { resourceVersion: "0" };

/** An app begins with its record, whose time no user can set. */
export async function listCurrentApps(client: Client, namespace?: string, name?: string): Promise<CurrentApp[]> {
  const labelSelector = `${recordLabel}=compose`;
  const { items } = await client.list(configMapKind, { ...cachedRead, ...(namespace && { namespace }), labelSelector });
  return items.flatMap((configMap) => {
    const record = parseRecord(configMap);
    const sinceMs = timeMs(configMap.metadata.creationTimestamp);
    if (record === undefined || sinceMs === undefined) return [];
    const scope = { namespace: record.id.namespace, app: objectName(record.id.name), sinceMs };
    return name === undefined || objectName(name) === scope.app ? { scope, record, configMap } : [];
  });
}

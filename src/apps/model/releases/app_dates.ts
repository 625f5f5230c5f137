/** Reads when an app was created and deployed, from a server's cache. Works without quorum. */
import type { Client } from "../../../client/client.ts";
import type { Clock } from "../../../env/clock.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { objectName } from "../../compose/project/names.ts";
import { projectOfNamespace } from "../../compose/project/namespace.ts";
import { projectRecordName, releasesKey } from "../record/keys.ts";

const fromCache = { resourceVersion: "0" };

export function appDates({ client, clock }: { readonly client: Client; readonly clock: Clock }) {
  const findRecord = async (namespace: string, app: string | undefined) => {
    if (!app) return undefined;
    const { items } = await client.list(configMapKind, { ...fromCache, namespace });
    return items.find(({ metadata }) => metadata.name === projectRecordName(objectName(app)));
  };
  return {
    async createdMs(namespace: string, app: string | undefined): Promise<number> {
      const { items } = await client.list(namespaceKind, fromCache);
      const found = items.find(({ metadata }) => metadata.name === namespace);
      if (found === undefined) return clock.now();
      // An app's own namespace stays when the app is removed.
      const { labels = {}, annotations = {} } = found.metadata;
      const record = await findRecord(namespace, app || projectOfNamespace({ labels, annotations }));
      return Math.max(...[found, record].map((object) => timeMs(object?.metadata.creationTimestamp) ?? 0));
    },
    async releases(namespace: string, app: string) {
      const record = await findRecord(namespace, app);
      if (record === undefined) return [];
      const { appliedReleases, parseReleases } = await import("./release.ts");
      return appliedReleases(parseReleases(record.data?.[releasesKey]));
    },
  };
}

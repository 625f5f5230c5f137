import type { Informer } from "../client/informer.ts";
import type { SyncedService } from "../ingress/http_state.ts";
import type { Service } from "../kinds/core/service.ts";
import { hasSyncWritesMark } from "../kinds/storage/replicated.ts";
import { composeProjectLabel } from "../wherry_api/deploy/compose_label.ts";
import { appKeyOf } from "../wherry_api/deploy/failover.ts";

const index = "sync-writes";

/**
 * Returns a function that lists the Services of the apps with `--sync-writes`. A Service that was written by hand has
 * no mark, so it counts if it selects the pods of such an app.
 */
export function watchSyncedServices(services: Informer<Service>): () => SyncedService[] {
  services.addIndex(index, (service) => (hasSyncWritesMark(service) ? [index] : []));
  return () => {
    const marked = services.byIndex(index, index);
    const apps = new Set(marked.map(appKeyOf));
    return [...new Set(marked.map(({ metadata }) => metadata.namespace))]
      .flatMap((namespace) => services.list(namespace))
      .flatMap((service) => {
        const { namespace, name } = service.metadata;
        const selected = service.spec.selector?.[composeProjectLabel];
        const app = selected === undefined ? appKeyOf(service) : `${namespace}/${selected}`;
        return app !== undefined && apps.has(app) ? { service: `${namespace}/${name}`, app } : [];
      })
      .sort((a, b) => (a.service < b.service ? -1 : 1));
  };
}

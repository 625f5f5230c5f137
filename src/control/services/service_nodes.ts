import type { Informers } from "../../client/informers.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { serviceNameLabel } from "./endpoint_slice_plan.ts";
import type { ObservedService } from "./service_pods.ts";

export interface EndpointNodes {
  readonly synced: Promise<unknown>;
  /** The nodes on which the Service has a ready endpoint. */
  nodesOf(service: ObservedService): ReadonlySet<string>;
  /** Calls the listener whenever these nodes may have changed for any Service. */
  onChange(listener: () => void): void;
}

/**
 * Tracks which nodes have ready endpoints. With externalTrafficPolicy Local, external traffic goes only to those nodes.
 */
export function watchEndpointNodes(informers: Informers): EndpointNodes {
  const slices = informers.of(endpointSliceKind);
  const byService = "nodesOfService";
  slices.addIndex(byService, ({ metadata: { namespace, labels = {} } }) => {
    const name = labels[serviceNameLabel];
    return name === undefined ? [] : [`${namespace}/${name}`];
  });
  return {
    synced: slices.synced,
    nodesOf: ({ metadata: { namespace, name } }) =>
      new Set(
        slices
          .byIndex(byService, `${namespace}/${name}`)
          .flatMap(({ endpoints }) => endpoints)
          .flatMap(({ nodeName, conditions }) => (nodeName && conditions?.ready !== false ? [nodeName] : [])),
      ),
    onChange(listener) {
      slices.on({ add: listener, update: listener, delete: listener });
    },
  };
}

/** Finds the endpoints of a Service port, and selects the endpoints that a node uses. */
import type { ServicePort } from "../kinds/core/service.ts";
import { type EndpointSlice, headlessLabel } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { EndpointAddress } from "./state.ts";

/** The node that the proxy runs on. Without `nodeName`, every endpoint counts as local. */
export interface NodeTopology {
  readonly nodeName?: string | undefined;
  readonly zone?: string | undefined;
}

export interface Candidate extends EndpointAddress {
  readonly state: "ready" | "terminating";
  readonly isLocal: boolean;
  readonly nodeHints: readonly string[];
  readonly zoneHints: readonly string[];
}

/** The unique endpoints of one port, sorted by address. */
export function candidatesFor(
  slices: readonly Observed<EndpointSlice>[],
  port: DeepReadonly<ServicePort>,
  { nodeName }: NodeTopology,
): Candidate[] {
  const byAddress = new Map<string, Candidate>();
  for (const slice of slices) {
    if (slice.addressType !== "IPv4" || slice.metadata.labels?.[headlessLabel] !== undefined) continue;
    for (const slicePort of slice.ports ?? []) {
      if ((slicePort.name ?? "") !== (port.name ?? "")) continue;
      if ((slicePort.protocol ?? "TCP") !== (port.protocol ?? "TCP") || !slicePort.port) continue;
      for (const endpoint of slice.endpoints) {
        // All addresses of an endpoint belong to the same pod, and consumers use the first.
        const address = endpoint.addresses[0];
        if (address === undefined) continue;
        const { ready, serving, terminating } = endpoint.conditions ?? {};
        const state = ready !== false ? "ready" : serving !== false && terminating === true ? "terminating" : undefined;
        if (state === undefined) continue;
        const key = `${address}:${slicePort.port}`;
        // An endpoint that moves between slices is briefly in both. The ready entry wins.
        if (byAddress.get(key)?.state === "ready") continue;
        const { forNodes = [], forZones = [] } = endpoint.hints ?? {};
        byAddress.set(key, {
          address,
          port: slicePort.port,
          state,
          isLocal: nodeName === undefined || endpoint.nodeName === nodeName,
          nodeHints: forNodes.map(({ name }) => name),
          zoneHints: forZones.map(({ name }) => name),
        });
      }
    }
  }
  return [...byAddress].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, candidate]) => candidate);
}

export interface UsableEndpoints {
  /** For traffic policy Cluster. */
  readonly cluster: readonly EndpointAddress[];
  /** For traffic policy Local. */
  readonly local: readonly EndpointAddress[];
}

/**
 * Selects the endpoints for each traffic policy: the ready endpoints or, if none is ready, the terminating endpoints
 * that still serve (KEP-1669). For `cluster`, the trafficDistribution hints also apply: node hints first, then zone
 * hints. Hints are ignored if any ready endpoint lacks them, or if no hint matches this node.
 */
export function usableEndpoints(candidates: readonly Candidate[], topology: NodeTopology): UsableEndpoints {
  const ready = candidates.filter(({ state }) => state === "ready");
  const nodeHintMatches = endpointsMatchingHints(ready, ({ nodeHints }) => nodeHints, topology.nodeName);
  const cluster =
    nodeHintMatches ?? endpointsMatchingHints(ready, ({ zoneHints }) => zoneHints, topology.zone) ?? ready;
  const localReady = ready.filter(({ isLocal }) => isLocal);
  return {
    cluster: addresses(cluster.length > 0 ? cluster : candidates),
    local: addresses(localReady.length > 0 ? localReady : candidates.filter(({ isLocal }) => isLocal)),
  };
}

function endpointsMatchingHints(
  ready: readonly Candidate[],
  hintsOf: (candidate: Candidate) => readonly string[],
  nodeOrZone: string | undefined,
): readonly Candidate[] | undefined {
  if (nodeOrZone === undefined || ready.some((candidate) => hintsOf(candidate).length === 0)) return undefined;
  const matching = ready.filter((candidate) => hintsOf(candidate).includes(nodeOrZone));
  return matching.length > 0 ? matching : undefined;
}

const addresses = (candidates: readonly Candidate[]) => candidates.map(({ address, port }) => ({ address, port }));

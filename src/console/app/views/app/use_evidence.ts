import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Node } from "../../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { historyPath } from "../../../../wherry_api/cluster/event_history.ts";
import type { Cluster } from "../../cluster.ts";
import { useConnections } from "../../connections.ts";
import { useLiveObjects, usePolled } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { observationOf } from "../../model/observation.ts";
import type { OriginCandidates } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";

/** A namespace's current events, and those of Wherry's longer history, which cannot be watched. */
export function useEvents(namespace: string) {
  const events = useLiveObjects<Observed<Event>>(pathOf("v1", "events", namespace)).items;
  const history = usePolled<{ readonly items: readonly Observed<Event>[] }>(
    `${historyPath}?namespace=${encodeURIComponent(namespace)}`,
    30_000,
  );
  return { events, history, pastEvents: history.value?.items ?? [] };
}

/** Loads what a diagnosis needs beyond the workloads. A list that the user may not read stays empty. */
export function useEvidence(namespace: string, { reachability }: Cluster, { sources }: OriginCandidates) {
  const nodes = useLiveObjects<Observed<Node>>(pathOf("v1", "nodes", undefined)).items;
  const evidence = {
    ...useEvents(namespace),
    nodes,
    connections: useConnections(nodes),
    claims: useLiveObjects<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", namespace)).items,
    volumes: useLiveObjects<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined)).items,
  };
  const observe = (app: App, nowMs: number) => observationOf(app, { ...reachability, ...evidence, sources }, nowMs);
  return { ...evidence, observe };
}

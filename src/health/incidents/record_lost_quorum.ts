/** Records the periods in which no server can have had a quorum, as when one of two is lost. */

import { type Clock, sleepUntilNextTick } from "../../env/clock.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { incidentIds } from "../../wherry_api/cluster/incidents.ts";
import { incidentEntry } from "../history/incident_entries.ts";
import type { IncidentStore } from "./incident_store.ts";

type Cluster = Pick<ClusterStore, "status" | "members" | "connections">;

const pollMs = 10_000;
/** A restart of a server takes less. */
const minLossMs = 30_000;

/** Empty if they are enough to have a leader without this server. Their own stops then tell whether they had one. */
function lostVoters(cluster: Cluster): string[] {
  const voters = cluster.members().filter(({ role }) => role !== "learner");
  const lost = voters.filter(({ id }) => cluster.connections().some((one) => one.id === id && !one.connected));
  return lost.length > voters.length / 2 ? [] : lost.map(({ name }) => name);
}

/** A loss is written when the quorum is back. Runs until `signal` is aborted. */
export async function recordLostQuorum(cluster: Cluster, incidents: IncidentStore, clock: Clock, signal: AbortSignal) {
  let loss: { readonly startMs: number; readonly names: readonly string[] } | undefined;
  for (; !signal.aborted; await sleepUntilNextTick(clock, pollMs, signal)) {
    if (cluster.status().leaderId === 0n) {
      const names = lostVoters(cluster);
      if (names.length > 0) loss ??= { startMs: clock.now(), names };
    } else if (loss !== undefined) {
      const { startMs, names } = loss;
      const endMs = clock.now();
      const id = incidentIds.notWatched;
      const text = `the cluster had no quorum, because ${names.join(" and ")} did not respond`;
      const entry = incidentEntry("Finding", id, {
        id,
        namespace: "",
        name: "",
        text,
        isOutage: false,
        startMs,
        endMs,
      });
      const hasFailed = endMs - startMs >= minLossMs && (await incidents.end(entry).catch(() => true));
      if (!hasFailed) loss = undefined;
    }
  }
}
